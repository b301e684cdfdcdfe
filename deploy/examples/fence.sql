-- The database function that the example hook `fence` calls. doc/hooks.md#install-the-fence explains how to install it.
--
-- The function writes the file primgr_fence, which these two rules at the top of pg_hba.conf use:
--
--     local   template0,@primgr_fence   all         reject
--     host    template0,@primgr_fence   all   all   reject
--
-- While the node is fenced, the file lists every database except this one, so that primgr, repmgr, replication and
-- `psql -d repmgr` still work. Otherwise it is empty, and the rules match only template0, which never accepts
-- connections.
--
-- A file is used instead of ALTER DATABASE … CONNECTION LIMIT 0 because it also applies to superusers, affects only
-- this node, and leaves your own connection limits alone. A change to the catalog would be replicated, so a standby
-- could inherit the fence and be unable to lift it until it is promoted. On an isolated primary, that change would
-- also wait for an unreachable synchronous standby, and make the WAL diverge.

BEGIN;
-- The health check alone has no such role. It is created without LOGIN, so that the hook keeps working if the daemon
-- gets that role later.
DO $$
BEGIN
  IF to_regrole('primgr') IS NULL THEN
    CREATE ROLE primgr;
  END IF;
END $$;
CREATE SCHEMA IF NOT EXISTS primgr;
GRANT USAGE ON SCHEMA primgr TO primgr;

-- With true, rejects new connections and terminates the existing sessions. With false, admits clients again. A standby
-- is never fenced, because it accepts no writes. Returns the number of terminated sessions. A repeated call also
-- terminates sessions that were still starting during the previous one.
CREATE FUNCTION primgr.fence(closed boolean) RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog AS $$
DECLARE
  file text := regexp_replace(current_setting('hba_file'), '[^/]*$', 'primgr_fence');
BEGIN
  closed := closed AND NOT pg_is_in_recovery();
  -- The delimiter and the quote occur in no database name, so COPY writes the names as they are quoted for
  -- pg_hba.conf.
  EXECUTE format($copy$
    COPY (SELECT '"' || replace(datname, '"', '""') || '"' FROM pg_database
          WHERE %L AND datname <> current_database())
    TO %L (FORMAT csv, DELIMITER E'\x01', QUOTE E'\x02')$copy$, closed, file);
  PERFORM pg_reload_conf();
  IF NOT closed THEN
    RETURN 0;
  END IF;
  RETURN (SELECT count(*) FILTER (WHERE pg_terminate_backend(pid)) FROM pg_stat_activity
          WHERE backend_type = 'client backend' AND datname <> current_database());
END $$;

REVOKE EXECUTE ON FUNCTION primgr.fence FROM PUBLIC;
GRANT EXECUTE ON FUNCTION primgr.fence TO primgr;
COMMIT;
