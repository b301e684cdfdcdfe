# Prometheus' alerts for primgr. Add this file to rule_files of prometheus.yml, and scrape every node, the
# witness too. The job must be named primgr; the label `cluster` keeps several clusters apart, and one
# cluster alone needs none. With TLS, add `scheme: https` and `tls_config`.
#
#   scrape_configs:
#     - job_name: primgr
#       scrape_interval: 15s
#       static_configs:
#         - targets: ['db1:5999', 'db2:5999', 'db3:5999']
#           labels: {cluster: orders}
#
# Nodes are scraped at different moments, so what compares them must hold for two intervals: `for: 30s`
# fits 15s. Raise it with scrape_interval, and set evaluation_interval as short as that: Prometheus' default of
# 1m is longer than a failover.
#
# The annotation `runbook` is a section of doc/runbook.md, which the package has on each database host. If you serve the
# pages yourself, replace the path by your address, and the name by `runbook_url`, which makes a link of it.

groups:
  - name: primgr
    rules:
      # A target that cannot be scraped counts as 0, so that this also fires when all nodes are gone. What
      # is no target at all is not seen here: see PrimgrNoTargets. It fires at the latest 45 s after the last 200,
      # so that a failover with repmgrd's defaults (some 50 s) is one. A restart of the primary's server may be one,
      # too: writes go nowhere meanwhile. For the same reason, it does not wait longer for a longer vote_lease.
      - alert: PrimgrNoPrimary
        expr: max by (cluster) (primgr_state{state="Primary"} or 0 * up{job="primgr"}) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#no-primary
          summary: No primary has a quorum{{ with $labels.cluster }} in cluster {{ . }}{{ end }}
          description: >-
            No node reports the state Primary, so clients cannot write. Run `primgr --status` on a database host: it
            shows the cause and the next step, such as which server to start or promote. A node in the state Unknown
            has no quorum, and its log lists the response of each voter. If PrimgrNotScraped is firing too, the
            primary may be healthy and only unreachable for Prometheus.

      # The sections for writes that have not run beside postgres_write, and so may be that section under a new name.
      - record: primgr:renamed_write_section_up
        expr: >-
          primgr_load_balancer_writes_up
          unless on (cluster) primgr_load_balancer_up{server=~"postgres_write(_[0-9]+)?/.+"}
          unless count_over_time((primgr_load_balancer_writes_up
                                  and on (cluster) primgr_load_balancer_up{server=~"postgres_write(_[0-9]+)?/.+"})[65m:1m]) > 2

      # HAProxy is off, or does not reach the Primary. What no HAProxy has reported within an hour is not seen here.
      # postgres_write has a branch of its own: to the primary, a section that accepts any 2xx of /state looks
      # like one for writes too.
      - alert: PrimgrNoWrites
        expr: >-
          (max by (cluster) (max_over_time(primgr_load_balancer_up{server=~"postgres_write(_[0-9]+)?/.+"}[1h]))
           unless max by (cluster) (primgr_load_balancer_up{server=~"postgres_write(_[0-9]+)?/.+"}
                                    or primgr:renamed_write_section_up) == 1)
          or
          (max by (cluster) (max_over_time(primgr_load_balancer_writes_up[1h]))
           unless max by (cluster) (primgr_load_balancer_writes_up
                                    or primgr_load_balancer_up{server=~"postgres_write(_[0-9]+)?/.+"}) == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#clients-cannot-write
          summary: No HAProxy is routing writes{{ with $labels.cluster }} in cluster {{ . }}{{ end }}
          description: >-
            Either no primary has a quorum, or HAProxy is not running or cannot reach the primary. `primgr --status`
            on a database host shows which load balancers are checking the nodes.

      # The node of each cluster that was last seen in the state Primary, within an hour.
      - record: primgr:latest_primary
        expr: topk by (cluster) (1, max_over_time(timestamp(primgr_state{state="Primary"} == 1)[1h:15s]))

      # For 15 minutes after that node has changed: PrimgrNoPrimary ends with the failover, and a quick one is between
      # two scrapes. A primary that loses and regains its state neither begins nor interrupts this alert.
      - alert: PrimgrFailover
        expr: >-
          (primgr_last_primary_began_seconds or min_over_time(primgr_last_primary_began_seconds[15m])) < 900
          and on (cluster, instance) primgr:latest_primary
          and on (cluster) count by (cluster) (count_over_time(primgr:latest_primary[15m])) > 1
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#after-a-failover
          summary: Node {{ $labels.instance }} became the primary {{ $value | humanizeDuration }} ago
          description: >-
            A failover or switchover has taken place. `primgr --history` on a database host shows when, why, and how
            long the cluster had no primary. If it was not planned, run `primgr --status`: until the old primary has
            rejoined as a standby, the cluster tolerates one failure fewer.

      # Two in a row: for a moment, during a failover, the old one is still known as it was last asked.
      - alert: PrimgrTwoPrimaries
        expr: >-
          max by (cluster) (primgr_claimants) > 1
          or count by (cluster) (primgr_state{state="Primary"} == 1) > 1
        for: 30s
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#split-brain
          summary: '{{ $value }} nodes report the state Primary{{ with $labels.cluster }} in cluster {{ . }}{{ end }}'
          description: >-
            This is a split brain. `primgr --status` on a database host shows which node to stop and how to rejoin it.
            If the nodes are in two sites, repmgr has promoted a standby in each. If they are in one site, a running
            voter was declared lost (`primgr --lost`), or `consensus` differs between the nodes; compare the output of
            `primgr --check-config`.

      # A Primary counts as rivals only nodes that it asked after it became Primary, so one is enough.
      - alert: PrimgrSplitBrain
        expr: max by (cluster) (primgr_rivals) > 0
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#split-brain
          summary: 'Split brain: two nodes of one site accept writes{{ with $labels.cluster }} in cluster {{ . }}{{ end }}'
          description: >-
            Each node has commits that the other lacks. `primgr --status` on a database host shows which one to stop.
            Save the data of that node, and then follow the next step. To find the cause, search the logs for a
            running voter that was declared lost (`primgr --lost`), or for nodes that were registered or unregistered
            on one side of a network partition.

      # Found afterwards too, for 15 minutes, however short it was: the node that became Primary last did so before
      # another had ceased to be. Each node measures that by its own clock, at some moment of a scrape, but Prometheus
      # stamps the sample with the scrape's start. So the earliest possible end is compared with the latest possible
      # beginning. Half a second is for the clocks.
      - alert: PrimgrPrimariesOverlapped
        expr: >-
          count by (cluster) (
            timestamp(primgr_last_primary_ended_seconds) - primgr_last_primary_ended_seconds
            > on (cluster) group_left ()
            (max by (cluster) (timestamp(primgr_last_primary_began_seconds)
                               - (primgr_last_primary_began_seconds - scrape_duration_seconds
                                  or primgr_last_primary_began_seconds)
                               > time() - 900) + 0.5)
          ) > 1
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#split-brain
          summary: '{{ $value }} nodes were in the state Primary at the same time{{ with $labels.cluster }} in cluster {{ . }}{{ end }}'
          description: >-
            Commits on the old primary may be missing on the new one. `primgr --history` on a database host shows the
            times. Before you rejoin the old primary, save the data that exists only there. To find the cause, search
            the logs for "is Primary too" and for a running voter that was declared lost (`primgr --lost`), and check
            whether repmgr promoted a standby in two sites.

      # A witness is Unknown for ever; that it is Down is told.
      - alert: PrimgrNodeNotServing
        expr: >-
          primgr_state{state="Down"} == 1
          or (primgr_state{state="Unknown"} == 1 unless on (cluster, instance) primgr_build_info{role="witness"})
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#symptoms
          summary: Node {{ $labels.instance }} is {{ $labels.state }}
          description: >-
            The node receives neither writes nor reads. `primgr --status` shows the next step, and `journalctl -u
            primgr` on that host shows the reason. Down means that PostgreSQL is stopped or refuses primgr. Unknown
            means that the node has no quorum: either it is an old primary that must be rejoined, or it cannot reach
            the voters that its log names.

      - alert: PrimgrNotScraped
        expr: up{job="primgr"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#primgr-does-not-answer
          summary: Prometheus cannot scrape primgr on {{ $labels.instance }}
          description: >-
            If primgr does not respond to HAProxy either, the node receives no traffic and does not vote. Check
            `systemctl status primgr` on that host, then the host itself, the network and any TLS certificates. The
            Targets page of Prometheus shows the scrape error.

      # Without targets there is nothing to be 0, and no other alert here could fire. One cluster of several
      # that is taken out of the scrape configuration is not noticed.
      - alert: PrimgrNoTargets
        expr: absent(up{job="primgr"})
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#primgr-does-not-answer
          summary: Prometheus has no primgr targets
          description: >-
            No primgr alert can fire for any cluster. Check that scrape_configs has a job named primgr, and check its
            service discovery.

      - alert: PrimgrStandbyNotStreaming
        expr: primgr_streaming == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#replication-lag
          summary: Standby {{ $labels.instance }} is not streaming
          description: >-
            The standby is falling behind, and promoting it would lose commits. `primgr --status` shows the reason.
            Then read the PostgreSQL logs of the standby and of its upstream server. Common causes are the network,
            pg_hba.conf, a missing replication slot, and WAL that was already removed.

      # HAProxy has taken a lagging standby out at the `lag` or `delay` of its read check, and by itself it comes
      # back; these say that somebody should look. Set the bytes to what the standbys replay in a minute or
      # so, and the seconds to how old reads, or how long a failover, may be. Leave out one that is late on
      # purpose (recovery_min_apply_delay): primgr_replay_lag_seconds{instance!="db3:5999"}. An unknown lag
      # has no sample: such a standby is not streaming.
      - alert: PrimgrReplayLagBytes
        expr: primgr_replay_lag_bytes > 256 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#replication-lag
          summary: Standby {{ $labels.instance }} has {{ $value | humanize1024 }}B of WAL to replay
          description: &lag >-
            Replication lag makes reads stale and a promotion slower. If primgr_receive_lag_bytes is about as high,
            the cause is the network or the upstream server. Otherwise it is on the standby: a query that blocks
            replay (max_standby_streaming_delay), paused replay (see `primgr --status`), or a slow disk.
      - alert: PrimgrReplayLagSeconds
        expr: primgr_replay_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#replication-lag
          summary: Standby {{ $labels.instance }} has a replay lag of {{ $value | humanizeDuration }}
          description: *lag

      # A site of two needs both for ever, and is not told of: a witness would help it.
      - alert: PrimgrVotesJustEnough
        expr: primgr_votes == primgr_votes_needed and primgr_voters > primgr_votes_needed
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-voter-is-missing
          summary: '{{ $labels.instance }} has only the {{ $value }} votes that its quorum needs'
          description: >-
            If one more voter fails, the primary loses its quorum and writes stop. `primgr --status` shows which node
            is not voting, and why. Bring that node back, or unregister it if it is permanently lost, because every
            registered node counts as a voter.

      # Known before anything fails. A site of two voters cannot do better, and is left out: a witness would help it.
      - alert: PrimgrNoFailover
        expr: >-
          max by (cluster, site) ((primgr_failover_votes - primgr_failover_votes_needed)
                                  * on (cluster, instance) group_left (site) primgr_build_info) < 0
          and max by (cluster, site) (primgr_failover_voters
                                      * on (cluster, instance) group_left (site) primgr_build_info) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#failover-is-not-possible
          summary: No standby in site {{ $labels.site }} could take over if the primary failed
          description: >-
            No standby there would get a quorum. `primgr --check-cluster` on a database host shows which votes would
            be missing, and why. Common causes are a firewall between two standbys, primgr or PostgreSQL not running,
            and a lagging standby.

      - alert: PrimgrNoRepmgrd
        expr: primgr_repmgrd_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#failover-is-not-possible
          summary: repmgrd is stopped or paused on {{ $labels.instance }}
          description: >-
            This node cannot take part in an automatic failover. `primgr --status` on a database host shows the
            command that corrects this. If you promote standbys only by hand, set `failover = manual` in repmgr.conf,
            which also silences this alert.

      - alert: PrimgrFailoverVetoed
        expr: max by (cluster) (primgr_failover_vetoed) == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-failover-is-vetoed
          summary: primgr vetoes a failover{{ with $labels.cluster }} in cluster {{ . }}{{ end }}
          description: >-
            The promotion would lose too many commits, so clients cannot write until you act. `primgr
            --status` on a database host shows the amount. Bring the old primary back, or accept the loss with
            `primgr --repair promote --yes`.

      - alert: PrimgrClientsBlocked
        expr: primgr_clients_blocked == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-server-is-up-but-clients-cannot-work
          summary: New clients cannot work on {{ $labels.instance }} ({{ $labels.cause }})
          description: >-
            The node still passes its health checks, so the load balancer sends clients to it. `primgr --status` shows
            the cause and the repair.

      - alert: PrimgrRehearsalFails
        expr: primgr_rehearsal_failed == 1
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-rehearsal-fails
          summary: The rehearsal of a failover fails on {{ $labels.instance }}
          description: >-
            The next failover or restart may fail in the same way. `primgr --rehearse` on that node shows the
            error.

      # A server that is restarted at once raises no other alert.
      - alert: PrimgrCrash
        expr: increase(primgr_database_crashes_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-node-is-down
          summary: PostgreSQL on {{ $labels.instance }} has crashed within the last hour
          description: >-
            The server has crashed, or was stopped in immediate mode. `primgr --history` shows when. Look for the
            cause in the server log, and for a lack of memory in `journalctl -k`.

      - alert: PrimgrArchiverFails
        expr: primgr_archiver_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#wal-archiving-fails
          summary: WAL archiving fails on {{ $labels.instance }}
          description: >-
            The archive lacks the latest commits, and pg_wal grows until the disk is full. The server log shows the
            error of archive_command.

      - alert: PrimgrSlotRetainsWal
        expr: primgr_inactive_slot_retained_bytes >= 1073741824
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#the-disk-fills-with-wal
          summary: An inactive replication slot on {{ $labels.instance }} retains {{ $value | humanize1024 }}B of WAL
          description: >-
            The disk will fill up unless the standby or subscriber of that slot returns. `primgr --status` names
            the slot, and the repair that drops it.

      - alert: PrimgrLoadBalancer
        expr: primgr_load_balancer_problems > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-load-balancer-is-misconfigured
          summary: A load balancer that checks {{ $labels.instance }} is misconfigured
          description: >-
            It checks the node too rarely, kept using it for too long after the last 200, or keeps write sessions open
            on it. Two nodes could then receive writes during a failover. `primgr --status` shows which load balancer
            it is and what to change.

      - alert: PrimgrNoStandbyForReads
        expr: max by (cluster, balancer) (primgr_load_balancer_up{server=~"postgres_read(_[0-9]+)?/.+"}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#replication-lag
          summary: The HAProxy {{ $labels.balancer }} has no standby for new readers
          description: >-
            Every standby is down, drained or lagging. New read sessions go to the primary, or fail if the section for
            reads has no such fallback. `primgr --status` shows the state of each standby.

      # The look at the database, not the database: a hung one is Down after db_timeout. At cache_ttl (20 s)
      # the node answers 503.
      - alert: PrimgrCacheStale
        expr: primgr_cache_age_seconds > 10
        for: 30s
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#primgr-does-not-answer
          summary: primgr on {{ $labels.instance }} last probed its database {{ $value | humanizeDuration }} ago
          description: >-
            Once this age exceeds cache_ttl, the node receives no traffic. Check `journalctl -u primgr` on that host,
            and whether the host is short of CPU or memory. Also check with `primgr --check-config` whether
            refresh_interval and db_timeout together exceed the threshold of this alert. If state_file is set, primgr
            can be restarted without losing its vote.

      # The list as last read stands meanwhile, and nothing changes for traffic.
      - alert: PrimgrNodesBlocked
        expr: primgr_nodes_age_seconds > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#repmgrnodes-is-blocked
          summary: primgr on {{ $labels.instance }} has not read repmgr.nodes for {{ $value | humanizeDuration }}
          description: >-
            A session holds a lock on repmgr.nodes, or the database is too slow. `primgr --status` shows the error,
            and pg_locks and pg_stat_activity show the session. Until primgr can read the table again, this node does
            not notice a failover or a change of membership.

      # Counted at each change of state, which is seldom: an hour, so that somebody sees it.
      - alert: PrimgrOnChangeFails
        expr: increase(primgr_on_change_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#on_change-fails
          summary: The on_change hook failed on {{ $labels.instance }}
          description: >-
            primgr does not retry a failed hook, so its work was not done; for example, a node may not have been
            fenced or unfenced. `journalctl -u primgr` on that host shows the output and exit status of the hook.
            After you have corrected it, restart primgr, which runs the hook with the current state.

      # The same name twice, so that Alertmanager's usual inhibit rule keeps the milder one quiet.
      - alert: PrimgrCertificateExpires
        expr: primgr_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations: &expiry
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-certificate-is-refused
          summary: The TLS certificate of primgr on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: >-
            After it expires, the node's health checks fail, and with tls_ca so do its votes. Replace the files at
            tls_cert and tls_key. primgr loads them within 2 s, and logs an error if they are not valid. Renew the
            client certificates of HAProxy and Prometheus at the same time: they have no alert of their own, and all
            reads and writes stop when HAProxy's expires.
      - alert: PrimgrCertificateExpires
        expr: primgr_tls_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: {severity: critical}
        annotations: *expiry

      # The verdict of `primgr --status`, for whatever has no alert above. These two rules must stay last, because they
      # read ALERTS. A node that sees no primary may merely be cut off, so its word does not count here.
      - alert: PrimgrCannotWrite
        expr: >-
          max by (cluster) (primgr_verdict_cannot_write == 1
                            and on (cluster, instance) primgr_verdict{health="degraded"} == 1)
          unless on (cluster) (
            ALERTS{alertstate="firing", alertname=~"PrimgrNoPrimary|PrimgrNoWrites"}
            or (ALERTS{alertstate="firing", alertname="PrimgrClientsBlocked"}
                and on (cluster, instance) primgr_state{state="Primary"} == 1))
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#clients-cannot-write
          summary: Clients cannot write to the primary{{ with $labels.cluster }} of cluster {{ . }}{{ end }}
          description: >-
            A primary has a quorum, but commits fail or hang, or no load balancer routes to it. `primgr --status` on a
            database host shows the cause and the next step.

      # It waits for longer than any alert above. Those that are excepted here do not explain a verdict.
      - alert: PrimgrDegraded
        expr: >-
          max by (cluster) (1 - primgr_verdict{health="healthy"} == 1
                            unless on (cluster, instance) primgr_verdict_may_be_intended == 1)
          unless on (cluster) ALERTS{alertstate="firing", alertname=~"Primgr.+",
            alertname!~"Primgr(Degraded|Failover|NoStandbyForReads|PrimariesOverlapped|OnChangeFails|CertificateExpires)"}
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#start-here
          summary: The cluster{{ with $labels.cluster }} {{ . }}{{ end }} has not been healthy for 15 minutes
          description: >-
            The next failover may not work, or something else needs attention. `primgr --status` on a database host
            shows the cause and the next step. If it says HEALTHY there, run it on the other nodes too.
