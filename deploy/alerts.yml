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
      # too: writes go nowhere meanwhile.
      - alert: PrimgrNoPrimary
        expr: max by (cluster) (primgr_state{state="Primary"} or 0 * up{job="primgr"}) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#what-is-wrong
          summary: No node is Primary{{ with $labels.cluster }} in cluster {{ . }}{{ end }}
          description: >-
            No node that answers is Primary, so writes go nowhere. Run `primgr --status` on a database host:
            it says in words what is not as it should be. A node Unknown has no majority: its log names each
            voter and what it said. All Standby: it says which server to start or to promote. If PrimgrNotScraped
            fires too, the Primary may be there and only out of Prometheus' sight.

      # HAProxy is off, or does not reach the Primary. What no HAProxy has reported within an hour is not seen here.
      - alert: PrimgrNoWrites
        expr: >-
          max by (cluster) (max_over_time(primgr_load_balancer_up{server=~"postgres_write/.+"}[1h]))
          unless max by (cluster) (primgr_load_balancer_up{server=~"postgres_write/.+"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-primary-but-no-writes
          summary: No HAProxy sends writes anywhere{{ with $labels.cluster }} in cluster {{ . }}{{ end }}
          description: >-
            Either no node is Primary, or HAProxy does not run, or does not reach the Primary. `primgr --status` on a
            database host shows which load balancers check the nodes.

      # That there was one, for 15 minutes: PrimgrNoPrimary ends with the failover, and a quick one is between two
      # scrapes. A node that was Primary in the hour before is what tells it from a start.
      - alert: PrimgrFailover
        expr: >-
          (primgr_last_primary_began_seconds < 900 and on (cluster, instance) primgr_state{state="Primary"} == 1)
          and on (cluster) count by (cluster) (max_over_time(primgr_state{state="Primary"}[1h]) == 1) > 1
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#after-a-failover
          summary: Node {{ $labels.instance }} became Primary {{ $value | humanizeDuration }} ago
          description: >-
            Another node was Primary before. `primgr --history` on a database host says when, why, and for how long
            there was none. If nobody did it on purpose, see what has become of the old one: it may be behind for
            want of `repmgr node rejoin`, and until it is back the cluster survives one loss less.

      # Two in a row: for a moment, during a failover, the old one is still known as it was last asked.
      - alert: PrimgrTwoPrimaries
        expr: >-
          max by (cluster) (primgr_claimants) > 1
          or count by (cluster) (primgr_state{state="Primary"} == 1) > 1
        for: 30s
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#two-nodes-take-writes
          summary: '{{ $value }} nodes say they are Primary{{ with $labels.cluster }} in cluster {{ . }}{{ end }}'
          description: >-
            `primgr --status` on a database host says which one to stop, and how it comes back. In two sites: repmgr
            has promoted in both. In one site: a voter that lives was declared lost
            (`primgr --lost`), or `consensus` differs between nodes; compare `primgr --check-config`.

      # A Primary counts as rivals only nodes that it asked after it became Primary, so one is enough.
      - alert: PrimgrSplitBrain
        expr: max by (cluster) (primgr_rivals) > 0
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#two-nodes-take-writes
          summary: Two nodes of one site are Primary{{ with $labels.cluster }} in cluster {{ . }}{{ end }}
          description: >-
            Both take writes, and each has rows that the other lacks. `primgr --status` on a database host
            says which one to stop. Then save what that has, and do what it says next. Look in the
            logs for a voter that was declared lost (`primgr --lost`) and lives, or for nodes that were
            registered or unregistered on one side of a cut network.

      # Found afterwards too, for 15 minutes, however short it was: the node that became Primary last did so before
      # another had ceased to be. Each node measures that by its own clock; half a second is for the scrapes.
      - alert: PrimgrPrimariesOverlapped
        expr: >-
          count by (cluster) (
            timestamp(primgr_last_primary_ended_seconds) - primgr_last_primary_ended_seconds
            > on (cluster) group_left ()
            (max by (cluster) (timestamp(primgr_last_primary_began_seconds) - primgr_last_primary_began_seconds
                               > time() - 900) + 0.5)
          ) > 1
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#two-nodes-take-writes
          summary: '{{ $value }} nodes were Primary at one time{{ with $labels.cluster }} in cluster {{ . }}{{ end }}'
          description: >-
            What clients wrote to the one that is Primary no more may be missing on the other. `primgr --history` on
            a database host has the times. Before `repmgr node rejoin` save what only the old one has. Look in the
            logs for "is Primary too", for a voter that was declared lost (`primgr --lost`) and lives, and whether
            repmgr has promoted in two sites.

      # A witness is Unknown for ever; that it is Down is told.
      - alert: PrimgrNodeNotServing
        expr: >-
          primgr_state{state="Down"} == 1
          or (primgr_state{state="Unknown"} == 1 unless on (cluster, instance) primgr_build_info{role="witness"})
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#what-you-see
          summary: Node {{ $labels.instance }} is {{ $labels.state }}
          description: >-
            It gets neither writes nor reads. `journalctl -u primgr` there says why. Down: it has PostgreSQL's
            own words, and `primgr --status` the command. Unknown: no majority votes for it; an old
            primary after a failover wants `repmgr node rejoin`, else look at the network and at primgr on
            the voters that the log names.

      - alert: PrimgrNotScraped
        expr: up{job="primgr"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#primgr-does-not-answer
          summary: primgr on {{ $labels.instance }} does not answer Prometheus
          description: >-
            If it does not answer HAProxy either, its node gets no traffic, and it casts no vote. See
            `systemctl status primgr` there; then the host, the network, and with TLS the certificates.
            Prometheus' own reason is on its page of targets.

      # Without targets there is nothing to be 0, and no other alert here could fire. One cluster of several
      # that is taken out of the scrape configuration is not noticed.
      - alert: PrimgrNoTargets
        expr: absent(up{job="primgr"})
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#primgr-does-not-answer
          summary: Prometheus scrapes no primgr at all
          description: >-
            No alert for any cluster can fire. Look for the job in scrape_configs (it must be named primgr),
            and at its service discovery.

      - alert: PrimgrStandbyNotStreaming
        expr: primgr_streaming == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#reads-answer-503
          summary: Standby {{ $labels.instance }} is not streaming
          description: >-
            It falls behind, and a promotion would lose rows. `primgr --status` gives the reason; then see
            PostgreSQL's log there (WAL receiver) and on its sender: the network, pg_hba.conf, a replication
            slot, WAL that was removed.

      # HAProxy has taken a late standby out at 16 MB or 10 s (deploy/haproxy.cfg), and by itself it comes
      # back; these say that somebody should look. Set the bytes to what the standbys replay in a minute or
      # so, and the seconds to how old reads, or how long a failover, may be. Leave out one that is late on
      # purpose (recovery_min_apply_delay): primgr_replay_lag_seconds{instance!="db3:5999"}. An unknown lag
      # has no sample: such a standby is not streaming.
      - alert: PrimgrReplayLagBytes
        expr: primgr_replay_lag_bytes > 256 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#reads-answer-503
          summary: Standby {{ $labels.instance }} has {{ $value | humanize1024 }}B of WAL to replay
          description: &lag >-
            A promotion would take that much longer. If primgr_receive_lag_bytes is as high, it is the network
            or the sender; else the standby: a query that replay waits for (max_standby_streaming_delay), a
            paused replay (see `primgr --status`), its disk.
      - alert: PrimgrReplayLagSeconds
        expr: primgr_replay_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#reads-answer-503
          summary: Standby {{ $labels.instance }} is {{ $value | humanizeDuration }} late
          description: *lag

      # A site of two needs both for ever, and is not told of: a witness would help it.
      - alert: PrimgrVotesJustEnough
        expr: primgr_votes == primgr_votes_needed and primgr_voters > primgr_votes_needed
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-voter-is-gone-for-long
          summary: '{{ $labels.instance }} has {{ $value }} votes, just enough'
          description: >-
            The next voter that fails takes the Primary away. `primgr --status` there names who does not vote,
            and why. Bring that node back; unregister one that is gone for good, since all registered count.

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
          runbook: /usr/share/doc/primgr/doc/runbook.md#no-node-could-take-over
          summary: If the Primary fails, no node of site {{ $labels.site }} can take over
          description: >-
            No standby there would have a majority of the votes. `primgr --check-cluster` on a database host names
            the votes that are missing, and why: a firewall between two standbys, primgr or PostgreSQL that is not
            running, or a standby that replays WAL late.

      - alert: PrimgrNoRepmgrd
        expr: primgr_repmgrd_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#no-node-could-take-over
          summary: repmgrd does not run on {{ $labels.instance }}, or is paused
          description: >-
            If the Primary fails, repmgrd there promotes nobody. `primgr --status` on a database host has the command
            that mends it. Who promotes by hand sets `failover = manual` in repmgr.conf, and hears no more of this.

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
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-load-balancer-does-not-fit
          summary: A load balancer does not fit the settings of {{ $labels.instance }}
          description: >-
            It checks the node too seldom, used it for too long after its last 200, or keeps sessions for writes on it.
            Then two nodes may take writes at a failover. `primgr --status` there says which, and what to set.

      # The look at the database, not the database: a hung one is Down after db_timeout. At cache_ttl (20 s)
      # the node answers 503.
      - alert: PrimgrCacheStale
        expr: primgr_cache_age_seconds > 10
        for: 30s
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#primgr-does-not-answer
          summary: primgr on {{ $labels.instance }} last saw its database {{ $value | humanizeDuration }} ago
          description: >-
            Past cache_ttl its node gets no traffic. See `journalctl -u primgr` there, whether the host is short
            of CPU or memory, and in `primgr --check-config` whether refresh_interval and db_timeout together
            are longer than this alert waits. With state_file, a restart of primgr costs nothing.

      # The list as last read stands meanwhile, and nothing changes for traffic.
      - alert: PrimgrNodesBlocked
        expr: primgr_nodes_age_seconds > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#repmgrnodes-is-blocked
          summary: primgr on {{ $labels.instance }} has not read repmgr.nodes for {{ $value | humanizeDuration }}
          description: >-
            Something holds a lock on repmgr.nodes, or the database is too slow to answer: `primgr --status`
            there has its words, pg_locks and pg_stat_activity tell who. Until it is read again, a failover or
            a change of the cluster is not noticed by this node.

      # Counted at each change of state, which is seldom: an hour, so that somebody sees it.
      - alert: PrimgrOnChangeFails
        expr: increase(primgr_on_change_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          runbook: /usr/share/doc/primgr/doc/runbook.md#on_change-fails
          summary: The program on_change has failed on {{ $labels.instance }}
          description: >-
            What it is to do at a change of state is not done, and primgr does not repeat it: a fence is not
            closed, or not opened. `journalctl -u primgr` there has what it printed and how it ended. When it is corrected, restart primgr, which runs it with the present state.

      # The same name twice, so that Alertmanager's usual inhibit rule keeps the milder one quiet.
      - alert: PrimgrCertificateExpires
        expr: primgr_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations: &expiry
          runbook: /usr/share/doc/primgr/doc/runbook.md#a-certificate-is-refused
          summary: The certificate of primgr on {{ $labels.instance }} ends in {{ $value | humanizeDuration }}
          description: >-
            After that its checks fail, and with tls_ca its votes. Put a new one at tls_cert and tls_key: primgr
            reads it within 2 s, and its log says so if it does not fit.
      - alert: PrimgrCertificateExpires
        expr: primgr_tls_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: {severity: critical}
        annotations: *expiry
