-- haproxy-wait.lua: makes new connections wait up to 10 s for a primary instead of failing. An application that cannot
-- retry then sees a short failover as a slow connection. It needs the generated haproxy.cfg. Add this line to the
-- section `global`:
--
--     lua-load /etc/haproxy/haproxy-wait.lua
--
-- In the section postgres_write, replace both `tcp-request connection reject` rules with these lines:
--
--     tcp-request inspect-delay 11s
--     tcp-request content lua.wait_for_one_server
--     tcp-request content reject if { srv_is_up(start/first_checks) } || { var(proc.starting) -m bool }
--     tcp-request content reject if { nbsrv(postgres_write) gt 1 }
--
-- Waiting connections count towards maxconn. A very busy HAProxy may fail to wake a connection, which then waits until
-- inspect-delay has passed. Keep that delay only slightly longer than the 10 s.

-- See the backend `start` in haproxy.cfg. HAProxy passes a Boolean to Lua as a number, unless it is told otherwise.
local function is_starting(txn)
  local starting = txn:get_var("proc.starting")
  return txn.f:nbsrv("start") > 1 or starting == 1 or starting == true
end

core.register_action("wait_for_one_server", { "tcp-req" }, function(txn)
  local over = core.now().sec + 10
  while (is_starting(txn) or txn.f:nbsrv("postgres_write") ~= 1) and core.now().sec < over do
    core.msleep(20)
  end
end)
