# promtool test rules deploy/alerts.test.yml: each alert, when it is to fire and when not. `ALERTS` lists
# what fires, whatever it is called: a case shows that nothing else does.  `make check-deploy`

rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  # ---- nothing is wrong: two clusters, one with a witness; a failover that ends in time ------------

  - name: healthy
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", cluster="a", instance="a1"}', values: 1x2000}
      - {series: 'up{job="primgr", cluster="a", instance="a2"}', values: 1x2000}
      - {series: 'up{job="primgr", cluster="a", instance="a3"}', values: 1x2000}
      - {series: 'up{job="primgr", cluster="b", instance="b1"}', values: 1x2000}
      - {series: 'up{job="other", cluster="a", instance="a1"}', values: 0x2000}
      # a1 is Primary and ends at 10 min for a switchover; a2 is next 15 s later. For one scrape both seem to be.
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="a1"}', values: 1x40 0x1960}
      - {series: 'primgr_state{state="Standby", job="primgr", cluster="a", instance="a1"}', values: 0x48 1x1952}
      - {series: 'primgr_state{state="Unknown", job="primgr", cluster="a", instance="a1"}', values: 0x2000}
      - {series: 'primgr_state{state="Down", job="primgr", cluster="a", instance="a1"}', values: 0x40 1x7 0x1952}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="a2"}', values: 0x41 1x1957}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="a3"}', values: 0x2000}
      - {series: 'primgr_state{state="Unknown", job="primgr", cluster="a", instance="a3"}', values: 1x2000}
      - {series: 'primgr_state{state="Down", job="primgr", cluster="a", instance="a3"}', values: 0x2000}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="b", instance="b1"}', values: 1x2000}
      - {series: 'primgr_build_info{role="primary", job="primgr", cluster="a", instance="a1"}', values: 1x2000}
      - {series: 'primgr_build_info{role="witness", job="primgr", cluster="a", instance="a3"}', values: 1x2000}
      - {series: 'primgr_claimants{job="primgr", cluster="a", instance="a2"}', values: 1x42 2x0 1x1956}
      - {series: 'primgr_claimants{job="primgr", cluster="b", instance="b1"}', values: 1x2000}
      # a1 streams again after a minute and a half, and is late for less than five.
      - {series: 'primgr_streaming{job="primgr", cluster="a", instance="a1"}', values: _x48 0x6 1x1945}
      - {series: 'primgr_replay_lag_bytes{job="primgr", cluster="a", instance="a1"}', values: _x55 300000000x18 268435456x1926}
      - {series: 'primgr_replay_lag_seconds{job="primgr", cluster="a", instance="a1"}', values: _x55 90x18 60x1926}
      # Of three votes one is missing for 9 min; b is a site of two, which needs both.
      - {series: 'primgr_votes{job="primgr", cluster="a", instance="a2"}', values: _x42 2x36 3x1921}
      - {series: 'primgr_votes_needed{job="primgr", cluster="a", instance="a2"}', values: _x42 2x1957}
      - {series: 'primgr_voters{job="primgr", cluster="a", instance="a2"}', values: _x42 3x1957}
      - {series: 'primgr_votes{job="primgr", cluster="b", instance="b1"}', values: 2x2000}
      - {series: 'primgr_votes_needed{job="primgr", cluster="b", instance="b1"}', values: 2x2000}
      - {series: 'primgr_voters{job="primgr", cluster="b", instance="b1"}', values: 2x2000}
      - {series: 'primgr_cache_age_seconds{job="primgr", cluster="a", instance="a1"}', values: 1x40 11x1 1x1958}
      - {series: 'primgr_tls_certificate_expiry_timestamp_seconds{job="primgr", cluster="a", instance="a1"}', values: 1300000x2000}
    promql_expr_test:
      - {eval_time: 8h, expr: 'max_over_time(ALERTS{alertstate="firing"}[8h])'}

  # ---- no Primary --------------------------------------------------------------------------------

  # Cluster a has nodes up, of which none is Primary; b is gone as a whole; c has lost its Primary's
  # host, and with the failed scrape its samples; d is as it should be. The operator of e sets no label.
  - name: no primary
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", cluster="a", instance="a1"}', values: 1x20}
      - {series: 'up{job="primgr", cluster="a", instance="a2"}', values: 1x20}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="a1"}', values: 0x20}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="a2"}', values: 0x20}
      - {series: 'primgr_state{state="Standby", job="primgr", cluster="a", instance="a2"}', values: 1x20}
      - {series: 'up{job="primgr", cluster="b", instance="b1"}', values: 0x20}
      - {series: 'up{job="primgr", cluster="c", instance="c1"}', values: 1x3 0x16}
      - {series: 'up{job="primgr", cluster="c", instance="c2"}', values: 1x20}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="c", instance="c1"}', values: 1x3 stale}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="c", instance="c2"}', values: 0x20}
      - {series: 'up{job="primgr", cluster="d", instance="d1"}', values: 1x20}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="d", instance="d1"}', values: 1x20}
      - {series: 'up{job="primgr", instance="e1"}', values: 1x20}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="e1"}', values: 0x20}
    promql_expr_test:
      - {eval_time: 0s, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 1m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrNoPrimary", alertstate="firing", severity="critical", cluster="a"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrNoPrimary", alertstate="firing", severity="critical", cluster="b"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrNoPrimary", alertstate="firing", severity="critical"}', value: 1}
      - eval_time: 1m15s
        expr: ALERTS{alertstate="firing", alertname="PrimgrNoPrimary"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrNoPrimary", alertstate="firing", severity="critical", cluster="a"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrNoPrimary", alertstate="firing", severity="critical", cluster="b"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrNoPrimary", alertstate="firing", severity="critical", cluster="c"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrNoPrimary", alertstate="firing", severity="critical"}', value: 1}

  # ---- two of them -------------------------------------------------------------------------------

  # a: a node sees two, of which Prometheus scrapes one. b: Prometheus sees two, no node does.
  - name: two primaries
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", cluster="a", instance="a1"}', values: 1x20}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="a1"}', values: 1x20}
      - {series: 'primgr_claimants{job="primgr", cluster="a", instance="a1"}', values: 2x20}
      - {series: 'up{job="primgr", cluster="b", instance="b1"}', values: 1x20}
      - {series: 'up{job="primgr", cluster="b", instance="b2"}', values: 1x20}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="b", instance="b1"}', values: 1x20}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="b", instance="b2"}', values: 1x20}
      - {series: 'primgr_claimants{job="primgr", cluster="b", instance="b1"}', values: 1x20}
      - {series: 'primgr_rivals{job="primgr", cluster="a", instance="a1"}', values: 1x20}
      - {series: 'primgr_rivals{job="primgr", cluster="b", instance="b1"}', values: 0x20}
    promql_expr_test:
      - eval_time: 15s
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrSplitBrain", alertstate="firing", severity="critical", cluster="a"}', value: 1}
      - eval_time: 30s
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrTwoPrimaries", alertstate="firing", severity="critical", cluster="a"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrTwoPrimaries", alertstate="firing", severity="critical", cluster="b"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrSplitBrain", alertstate="firing", severity="critical", cluster="a"}', value: 1}

  # ---- failovers ---------------------------------------------------------------------------------

  # a1's host dies at 46 s, and a2 is Primary 52 s later. b1 hands over to b2, which is Primary 1 s after b1 ended.
  # c2 becomes Primary at 65.5 s, and c1 ends only at 68 s: no scrape finds both. d1 has just started.
  - name: failovers
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", cluster="a", instance="a1"}', values: 1x3 0x100}
      - {series: 'up{job="primgr", cluster="a", instance="a2"}', values: 1x100}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="a1"}', values: 1x3 stale}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="a2"}', values: 0x6 1x100}
      - {series: 'primgr_last_primary_began_seconds{job="primgr", cluster="a", instance="a1"}', values: 5000+15x3 stale}
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="a", instance="a1"}', values: 0x3 stale}
      - {series: 'primgr_last_primary_began_seconds{job="primgr", cluster="a", instance="a2"}', values: _x7 7+15x100}
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="a", instance="a2"}', values: _x7 0x100}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="b", instance="b1"}', values: 1x4 0x100}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="b", instance="b2"}', values: 0x4 1x100}
      - {series: 'primgr_last_primary_began_seconds{job="primgr", cluster="b", instance="b1"}', values: 5000+15x100}
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="b", instance="b1"}', values: 0x4 7+15x100}
      - {series: 'primgr_last_primary_began_seconds{job="primgr", cluster="b", instance="b2"}', values: _x5 6+15x100}
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="b", instance="b2"}', values: _x5 0x100}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="c", instance="c1"}', values: 1x4 0x100}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="c", instance="c2"}', values: 0x4 1x100}
      - {series: 'primgr_last_primary_began_seconds{job="primgr", cluster="c", instance="c1"}', values: 5000+15x100}
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="c", instance="c1"}', values: 0x4 7+15x100}
      - {series: 'primgr_last_primary_began_seconds{job="primgr", cluster="c", instance="c2"}', values: _x5 9.5+15x100}
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="c", instance="c2"}', values: _x5 0x100}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="d", instance="d1"}', values: 1x100}
      - {series: 'primgr_last_primary_began_seconds{job="primgr", cluster="d", instance="d1"}', values: 5+15x100}
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="d", instance="d1"}', values: 0x100}
    promql_expr_test:
      - {eval_time: 1m, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 1m30s
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrNoPrimary", alertstate="firing", severity="critical", cluster="a"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrFailover", alertstate="firing", severity="warning", job="primgr", cluster="b", instance="b2"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrFailover", alertstate="firing", severity="warning", job="primgr", cluster="c", instance="c2"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrPrimariesOverlapped", alertstate="firing", severity="critical", cluster="c"}', value: 1}
      - eval_time: 2m
        expr: ALERTS{alertstate="firing", cluster="a"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrFailover", alertstate="firing", severity="warning", job="primgr", cluster="a", instance="a2"}', value: 1}
      - {eval_time: 18m, expr: 'ALERTS{alertstate="firing", alertname!="PrimgrNotScraped"}'}
    alert_rule_test:
      - eval_time: 2m
        alertname: PrimgrPrimariesOverlapped
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c}
            exp_annotations:
              runbook: /usr/share/doc/primgr/doc/runbook.md#split-brain
              summary: 2 nodes were in the state Primary at the same time in cluster c
              description: >-
                Commits on the old primary may be missing on the new one. `primgr --history` on a database host shows
                the times. Before you rejoin the old primary, save the data that exists only there. To find the cause,
                search the logs for "is Primary too" and for a running voter that was declared lost (`primgr --lost`),
                and check whether repmgr promoted a standby in two sites.

  # In each cluster, n1 ended 10 s before the first scrape. In a, n2 began 1.2 s later, and its third scrape takes 3 s.
  # In b, n2 began 5 s too early, and each of its scrapes takes 3 s.
  - name: a slow scrape is no overlap, and hides no longer one
    interval: 15s
    input_series:
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="a", instance="n1"}', values: 10+15x3}
      - {series: 'primgr_last_primary_began_seconds{job="primgr", cluster="a", instance="n2"}', values: 8.8 23.8 41.8 53.8}
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="a", instance="n2"}', values: 0x3}
      - {series: 'scrape_duration_seconds{job="primgr", cluster="a", instance="n2"}', values: 0.01 0.01 3.01 0.01}
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="b", instance="n1"}', values: 10+15x3}
      - {series: 'primgr_last_primary_began_seconds{job="primgr", cluster="b", instance="n2"}', values: 18+15x3}
      - {series: 'primgr_last_primary_ended_seconds{job="primgr", cluster="b", instance="n2"}', values: 0x3}
      - {series: 'scrape_duration_seconds{job="primgr", cluster="b", instance="n2"}', values: 3.01x3}
    promql_expr_test:
      - eval_time: 30s
        expr: ALERTS{alertname="PrimgrPrimariesOverlapped"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrPrimariesOverlapped", alertstate="firing", severity="critical", cluster="b"}', value: 1}

  # ---- a node that is not as it should be; all of one cluster, that keeps its Primary --------------

  # n2 is Unknown, n3 Down; n4 is a witness, n5 one that is Down; n6 does not answer. n1 of another
  # cluster is a witness: it excuses nobody else.
  - name: nodes
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", cluster="a", instance="n1"}', values: 1x80}
      - {series: 'up{job="primgr", cluster="a", instance="n6"}', values: 0x80}
      - {series: 'up{job="other", cluster="a", instance="n7"}', values: 0x80}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Unknown", job="primgr", cluster="a", instance="n2"}', values: 1x80}
      - {series: 'primgr_state{state="Down", job="primgr", cluster="a", instance="n2"}', values: 0x80}
      - {series: 'primgr_state{state="Unknown", job="primgr", cluster="a", instance="n3"}', values: 0x80}
      - {series: 'primgr_state{state="Down", job="primgr", cluster="a", instance="n3"}', values: 1x80}
      - {series: 'primgr_state{state="Unknown", job="primgr", cluster="a", instance="n4"}', values: 1x80}
      - {series: 'primgr_state{state="Down", job="primgr", cluster="a", instance="n5"}', values: 1x80}
      - {series: 'primgr_build_info{role="standby", job="primgr", cluster="a", instance="n2"}', values: 1x80}
      - {series: 'primgr_build_info{role="witness", job="primgr", cluster="a", instance="n4"}', values: 1x80}
      - {series: 'primgr_build_info{role="witness", job="primgr", cluster="a", instance="n5"}', values: 1x80}
      - {series: 'primgr_build_info{role="witness", job="primgr", cluster="b", instance="n2"}', values: 1x80}
    promql_expr_test:
      - {eval_time: 1m45s, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 2m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrNodeNotServing", alertstate="firing", severity="warning", state="Unknown", job="primgr", cluster="a", instance="n2"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrNodeNotServing", alertstate="firing", severity="warning", state="Down", job="primgr", cluster="a", instance="n3"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrNodeNotServing", alertstate="firing", severity="warning", state="Down", job="primgr", cluster="a", instance="n5"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrNotScraped", alertstate="firing", severity="warning", job="primgr", cluster="a", instance="n6"}', value: 1}

  - name: no targets
    interval: 15s
    input_series:
      - {series: 'up{job="other", instance="n1"}', values: 1x80}
    promql_expr_test:
      - {eval_time: 4m45s, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 5m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrNoTargets", alertstate="firing", severity="critical", job="primgr"}', value: 1}

  # ---- standbys ----------------------------------------------------------------------------------

  # n2 does not stream, n3 is late in bytes, n4 in time.
  - name: standbys
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_streaming{job="primgr", instance="n2"}', values: 0x80}
      - {series: 'primgr_streaming{job="primgr", instance="n3"}', values: 1x80}
      - {series: 'primgr_replay_lag_bytes{job="primgr", instance="n3"}', values: 268435457x80}
      - {series: 'primgr_replay_lag_seconds{job="primgr", instance="n3"}', values: 59x80}
      - {series: 'primgr_streaming{job="primgr", instance="n4"}', values: 1x80}
      - {series: 'primgr_replay_lag_bytes{job="primgr", instance="n4"}', values: 1000000x80}
      - {series: 'primgr_replay_lag_seconds{job="primgr", instance="n4"}', values: 61x80}
    promql_expr_test:
      - {eval_time: 1m45s, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 2m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrStandbyNotStreaming", alertstate="firing", severity="warning", job="primgr", instance="n2"}', value: 1}
      - {eval_time: 4m45s, expr: 'ALERTS{alertstate="firing", alertname!="PrimgrStandbyNotStreaming"}'}
      - eval_time: 5m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrStandbyNotStreaming", alertstate="firing", severity="warning", job="primgr", instance="n2"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrReplayLagBytes", alertstate="firing", severity="warning", job="primgr", instance="n3"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrReplayLagSeconds", alertstate="firing", severity="warning", job="primgr", instance="n4"}', value: 1}
    alert_rule_test:
      - eval_time: 5m
        alertname: PrimgrReplayLagBytes
        exp_alerts:
          - exp_labels: {severity: warning, job: primgr, instance: n3}
            exp_annotations:
              runbook: &reads /usr/share/doc/primgr/doc/runbook.md#replication-lag
              summary: Standby n3 has 256MiB of WAL to replay
              description: &lag >-
                Replication lag makes reads stale and a promotion slower. If primgr_receive_lag_bytes is about as
                high, the cause is the network or the upstream server. Otherwise it is on the standby: a query that
                blocks replay (max_standby_streaming_delay), paused replay (see `primgr --status`), or a slow disk.
      - eval_time: 5m
        alertname: PrimgrReplayLagSeconds
        exp_alerts:
          - exp_labels: {severity: warning, job: primgr, instance: n4}
            exp_annotations: {runbook: *reads, summary: Standby n4 has a replay lag of 1m 1s, description: *lag}

  # ---- votes, cache, certificate -----------------------------------------------------------------

  # a1 has 3 of 5, b1 has 2 of 2, c1 has 1 of 3, and so is no Primary for long; d1 has 3 of 3.
  - name: votes
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="a1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="a1"}', values: 1x80}
      - {series: 'primgr_votes{job="primgr", instance="a1"}', values: 3x80}
      - {series: 'primgr_votes_needed{job="primgr", instance="a1"}', values: 3x80}
      - {series: 'primgr_voters{job="primgr", instance="a1"}', values: 5x80}
      - {series: 'primgr_votes{job="primgr", instance="b1"}', values: 2x80}
      - {series: 'primgr_votes_needed{job="primgr", instance="b1"}', values: 2x80}
      - {series: 'primgr_voters{job="primgr", instance="b1"}', values: 2x80}
      - {series: 'primgr_votes{job="primgr", instance="c1"}', values: 1x80}
      - {series: 'primgr_votes_needed{job="primgr", instance="c1"}', values: 2x80}
      - {series: 'primgr_voters{job="primgr", instance="c1"}', values: 3x80}
      - {series: 'primgr_votes{job="primgr", instance="d1"}', values: 3x80}
      - {series: 'primgr_votes_needed{job="primgr", instance="d1"}', values: 2x80}
      - {series: 'primgr_voters{job="primgr", instance="d1"}', values: 3x80}
    promql_expr_test:
      - {eval_time: 9m45s, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 10m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrVotesJustEnough", alertstate="firing", severity="warning", job="primgr", instance="a1"}', value: 1}

  # In a no standby would have a majority, in b one would, and c is a site of two.
  - name: no failover
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", cluster="a", instance="a1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", cluster="a", instance="a1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", cluster="b", instance="b1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", cluster="c", instance="c1"}', values: 1x80}
      - {series: 'primgr_build_info{site="x", cluster="a", instance="a2"}', values: 1x80}
      - {series: 'primgr_build_info{site="x", cluster="a", instance="a3"}', values: 1x80}
      - {series: 'primgr_build_info{site="y", cluster="a", instance="a4"}', values: 1x80}
      - {series: 'primgr_build_info{site="x", cluster="b", instance="b2"}', values: 1x80}
      - {series: 'primgr_build_info{site="x", cluster="b", instance="b3"}', values: 1x80}
      - {series: 'primgr_build_info{site="x", cluster="c", instance="c2"}', values: 1x80}
      - {series: 'primgr_failover_votes{cluster="a", instance="a2"}', values: 1x80}
      - {series: 'primgr_failover_votes{cluster="a", instance="a3"}', values: 1x80}
      - {series: 'primgr_failover_votes{cluster="a", instance="a4"}', values: 1x80}
      - {series: 'primgr_failover_votes{cluster="b", instance="b2"}', values: 1x80}
      - {series: 'primgr_failover_votes{cluster="b", instance="b3"}', values: 2x80}
      - {series: 'primgr_failover_votes{cluster="c", instance="c2"}', values: 1x80}
      - {series: 'primgr_failover_votes_needed{cluster="a", instance="a2"}', values: 2x80}
      - {series: 'primgr_failover_votes_needed{cluster="a", instance="a3"}', values: 2x80}
      - {series: 'primgr_failover_votes_needed{cluster="a", instance="a4"}', values: 1x80}
      - {series: 'primgr_failover_votes_needed{cluster="b", instance="b2"}', values: 2x80}
      - {series: 'primgr_failover_votes_needed{cluster="b", instance="b3"}', values: 2x80}
      - {series: 'primgr_failover_votes_needed{cluster="c", instance="c2"}', values: 2x80}
      - {series: 'primgr_failover_voters{cluster="a", instance="a2"}', values: 3x80}
      - {series: 'primgr_failover_voters{cluster="a", instance="a3"}', values: 3x80}
      - {series: 'primgr_failover_voters{cluster="a", instance="a4"}', values: 1x80}
      - {series: 'primgr_failover_voters{cluster="b", instance="b2"}', values: 3x80}
      - {series: 'primgr_failover_voters{cluster="b", instance="b3"}', values: 3x80}
      - {series: 'primgr_failover_voters{cluster="c", instance="c2"}', values: 2x80}
    promql_expr_test:
      - {eval_time: 4m45s, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 5m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrNoFailover", alertstate="firing", severity="warning", cluster="a", site="x"}', value: 1}

  - name: repmgrd
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_repmgrd_ready{job="primgr", instance="n1"}', values: 1 0x80}
    promql_expr_test:
      - {eval_time: 5m, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 5m15s
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrNoRepmgrd", alertstate="firing", severity="warning", job="primgr", instance="n1"}', value: 1}

  - name: replication slot
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_inactive_slot_retained_bytes{job="primgr", instance="n1"}', values: 1000 2000000000x80}
    promql_expr_test:
      - {eval_time: 5m, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 5m15s
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrSlotRetainsWal", alertstate="firing", severity="warning", job="primgr", instance="n1"}', value: 1}

  - name: load balancer
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_load_balancer_problems{job="primgr", instance="n1"}', values: 0 1x80}
      - {series: 'primgr_load_balancer_problems{job="primgr", instance="n2"}', values: 0x80}
    promql_expr_test:
      - {eval_time: 2m, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 2m15s
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrLoadBalancer", alertstate="firing", severity="warning", job="primgr", instance="n1"}', value: 1}

  - name: a section for reads has no server
    interval: 15s
    input_series:
      - {series: 'primgr_load_balancer_up{balancer="lb1", server="postgres_read/n2", instance="n2"}', values: 1 0x80}
      - {series: 'primgr_load_balancer_up{balancer="lb1", server="postgres_read/n3", instance="n3"}', values: 1 0x80}
      - {series: 'primgr_load_balancer_up{balancer="lb2", server="postgres_read/n2", instance="n2"}', values: 0x80}
      - {series: 'primgr_load_balancer_up{balancer="lb2", server="postgres_read/n3", instance="n3"}', values: 1x80}
    promql_expr_test:
      - {eval_time: 5m, expr: 'ALERTS{alertname="PrimgrNoStandbyForReads", alertstate="firing"}'}
      - eval_time: 5m15s
        expr: ALERTS{alertname="PrimgrNoStandbyForReads", alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrNoStandbyForReads", alertstate="firing", severity="warning", balancer="lb1"}', value: 1}

  # That of cluster b goes on with another node, and that of c with one of two HAProxies.
  - name: nobody can write
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_load_balancer_up{job="primgr", cluster="a", instance="a1", server="postgres_write/a1"}', values: 1x20 0x60}
      - {series: 'primgr_load_balancer_up{job="primgr", cluster="b", instance="b1", server="postgres_write/b1"}', values: 1x20 0x60}
      - {series: 'primgr_load_balancer_up{job="primgr", cluster="b", instance="b2", server="postgres_write/b2"}', values: 0x22 1x58}
      - {series: 'primgr_load_balancer_up{job="primgr", cluster="c", instance="c1", balancer="lb1", server="postgres_write/c1"}', values: 1x20}
      - {series: 'primgr_load_balancer_up{job="primgr", cluster="c", instance="c1", balancer="lb2", server="postgres_write/c1"}', values: 1x80}
    promql_expr_test:
      - {eval_time: 6m, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 6m30s
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrNoWrites", alertstate="firing", severity="critical", cluster="a"}', value: 1}

  # HAProxy stops in cluster a. In b, only its section for reads stays up. In c, the section is renamed.
  - name: a section for writes with another name
    interval: 15s
    input_series:
      - {series: 'primgr_load_balancer_writes_up{cluster="a", server="orders/a1"}', values: 1x20 stale}
      - {series: 'primgr_load_balancer_writes_up{cluster="b", server="orders/b1"}', values: 1x20 0x60}
      - {series: 'primgr_load_balancer_up{cluster="b", server="reports/b1"}', values: 1x80}
      - {series: 'primgr_load_balancer_up{cluster="c", server="postgres_write/c1"}', values: 1x20 stale}
      - {series: 'primgr_load_balancer_writes_up{cluster="c", server="postgres_write/c1"}', values: 1x20 stale}
      - {series: 'primgr_load_balancer_writes_up{cluster="c", server="orders/c1"}', values: _x21 1x60}
    promql_expr_test:
      - {eval_time: 6m, expr: 'ALERTS{alertstate="firing", alertname="PrimgrNoWrites"}'}
      - eval_time: 6m30s
        expr: count by (cluster) (ALERTS{alertstate="firing", alertname="PrimgrNoWrites"})
        exp_samples: [{labels: '{cluster="a"}', value: 1}, {labels: '{cluster="b"}', value: 1}]

  # postgres_write loses its server in cluster a, stops checking in b, which is a second cluster, and works in c.
  - name: a section for any node does not stand in for postgres_write
    interval: 15s
    input_series:
      - {series: 'primgr_load_balancer_up{cluster="a", server="postgres_write/a1"}', values: 1x20 0x60}
      - {series: 'primgr_load_balancer_up{cluster="b", server="postgres_write_6999/b1"}', values: 1x20 stale}
      - {series: 'primgr_load_balancer_up{cluster="c", server="postgres_write/c1"}', values: 1x80}
      - {series: 'primgr_load_balancer_writes_up{cluster="a", server="any/a1"}', values: 1x80}
      - {series: 'primgr_load_balancer_writes_up{cluster="b", server="any/b1"}', values: 1x80}
      - {series: 'primgr_load_balancer_writes_up{cluster="c", server="any/c1"}', values: 1x80}
    promql_expr_test:
      - eval_time: 6m30s
        expr: count by (cluster) (ALERTS{alertstate="firing", alertname="PrimgrNoWrites"})
        exp_samples: [{labels: '{cluster="a"}', value: 1}, {labels: '{cluster="b"}', value: 1}]

  # n2 takes over at 2 min. Its daemon is down at 5 min, and it has no quorum at 25 min. It fails at 30 min, and n1
  # takes over only at 50 min.
  - name: each failover is reported once
    interval: 1m
    input_series:
      - {series: 'primgr_state{state="Primary", instance="n1"}', values: 1 1 0x47 1x20}
      - {series: 'primgr_last_primary_began_seconds{instance="n1"}', values: 5000+60x49 5+60x20}
      - {series: 'primgr_state{state="Primary", instance="n2"}', values: 0 0 1x2 stale 1x18 0 1x3 0x40}
      - {series: 'primgr_last_primary_began_seconds{instance="n2"}', values: _ _ 5+60x2 stale 5+60x19 5+60x44}
    promql_expr_test:
      - {eval_time: 2m, expr: &failover 'count by (instance) (ALERTS{alertname="PrimgrFailover"})',
         exp_samples: &n2 [{labels: '{instance="n2"}', value: 1}]}
      - {eval_time: 5m30s, expr: *failover, exp_samples: *n2}
      - {eval_time: 16m, expr: *failover, exp_samples: *n2}
      - {eval_time: 18m, expr: *failover}
      - {eval_time: 27m, expr: *failover}
      - {eval_time: 51m, expr: *failover, exp_samples: [{labels: '{instance="n1"}', value: 1}]}
      - {eval_time: 66m, expr: *failover}

  - name: stale cache
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_cache_age_seconds{job="primgr", instance="n1"}', values: 1 16+15x80}
      - {series: 'primgr_cache_age_seconds{job="primgr", instance="n2"}', values: 10x80}
    promql_expr_test:
      - {eval_time: 30s, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 45s
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrCacheStale", alertstate="firing", severity="warning", job="primgr", instance="n1"}', value: 1}

  # n1's list ages from the start, n2's is read now and then.
  - name: blocked list of nodes
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_nodes_age_seconds{job="primgr", instance="n1"}', values: 1+15x80}
      - {series: 'primgr_nodes_age_seconds{job="primgr", instance="n2"}', values: 60x80}
    promql_expr_test:
      - {eval_time: 1m45s, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 2m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrNodesBlocked", alertstate="firing", severity="warning", job="primgr", instance="n1"}', value: 1}

  # n1's fails once, 10 minutes after the start, n2's has failed long ago.
  - name: on_change
    interval: 1m
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_on_change_failures_total{job="primgr", instance="n1"}', values: 0x9 1x80}
      - {series: 'primgr_on_change_failures_total{job="primgr", instance="n2"}', values: 3x80}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 11m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrOnChangeFails", alertstate="firing", severity="warning", job="primgr", instance="n1"}', value: 1}
      - {eval_time: 75m, expr: 'ALERTS{alertstate="firing"}'}

  - name: a crash
    interval: 1m
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_database_crashes_total{job="primgr", instance="n1"}', values: 0x9 1x80}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 11m
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrCrash", alertstate="firing", severity="warning", job="primgr", instance="n1"}', value: 1}
      - {eval_time: 75m, expr: 'ALERTS{alertstate="firing"}'}

  - name: blocked clients, and an archiver that fails
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x40}
      - {series: 'primgr_clients_blocked{job="primgr", instance="n1", cause="silent"}', values: 0x3 1x7 0x28}
      - {series: 'primgr_archiver_failing{job="primgr", instance="n1"}', values: 1x30 0x9}
    promql_expr_test:
      - {eval_time: 75s, expr: 'ALERTS{alertstate="firing", alertname=~"PrimgrClientsBlocked|PrimgrArchiverFails"}'}
      - eval_time: 2m
        expr: ALERTS{alertstate="firing", alertname=~"PrimgrClientsBlocked|PrimgrArchiverFails"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrClientsBlocked", alertstate="firing", severity="critical", job="primgr", instance="n1", cause="silent"}', value: 1}
      - eval_time: 6m
        expr: ALERTS{alertstate="firing", alertname=~"PrimgrClientsBlocked|PrimgrArchiverFails"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrArchiverFails", alertstate="firing", severity="warning", job="primgr", instance="n1"}', value: 1}
      - {eval_time: 9m, expr: 'ALERTS{alertstate="firing", alertname=~"PrimgrClientsBlocked|PrimgrArchiverFails"}'}

  - name: a rehearsal that fails once
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x20}
      - {series: 'primgr_rehearsal_failed{job="primgr", instance="n2"}', values: 0x3 1x3 0x8}
    promql_expr_test:
      - {eval_time: 45s, expr: 'ALERTS{alertstate="firing", alertname="PrimgrRehearsalFails"}'}
      - eval_time: 1m
        expr: ALERTS{alertstate="firing", alertname="PrimgrRehearsalFails"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrRehearsalFails", alertstate="firing", severity="warning", job="primgr", instance="n2"}', value: 1}
      - {eval_time: 2m, expr: 'ALERTS{alertstate="firing", alertname="PrimgrRehearsalFails"}'}

  - name: a veto, which ends when the primary is back
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x20}
      - {series: 'primgr_failover_vetoed{job="primgr", instance="n2"}', values: 0x3 1x7 0x8}
    promql_expr_test:
      - {eval_time: 45s, expr: 'ALERTS{alertstate="firing", alertname="PrimgrFailoverVetoed"}'}
      - eval_time: 90s
        expr: ALERTS{alertstate="firing", alertname="PrimgrFailoverVetoed"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrFailoverVetoed", alertstate="firing", severity="critical"}', value: 1}
      - {eval_time: 4m, expr: 'ALERTS{alertstate="firing", alertname="PrimgrFailoverVetoed"}'}

  # Time begins at 0 here: n1's ends after 14 days, n2's a second sooner, n3's after 3 days, n4's a
  # second sooner.
  - name: certificates
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_state{state="Primary", job="primgr", instance="n1"}', values: 1x80}
      - {series: 'primgr_tls_certificate_expiry_timestamp_seconds{job="primgr", instance="n1"}', values: 1209600x80}
      - {series: 'primgr_tls_certificate_expiry_timestamp_seconds{job="primgr", instance="n2"}', values: 1209599x80}
      - {series: 'primgr_tls_certificate_expiry_timestamp_seconds{job="primgr", instance="n3"}', values: 259200x80}
      - {series: 'primgr_tls_certificate_expiry_timestamp_seconds{job="primgr", instance="n4"}', values: 259199x80}
    promql_expr_test:
      - eval_time: 0s
        expr: ALERTS{alertstate="firing"}
        exp_samples:
          - {labels: 'ALERTS{alertname="PrimgrCertificateExpires", alertstate="firing", severity="warning", job="primgr", instance="n2"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrCertificateExpires", alertstate="firing", severity="warning", job="primgr", instance="n3"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrCertificateExpires", alertstate="firing", severity="warning", job="primgr", instance="n4"}', value: 1}
          - {labels: 'ALERTS{alertname="PrimgrCertificateExpires", alertstate="firing", severity="critical", job="primgr", instance="n4"}', value: 1}

  # ---- the verdict -------------------------------------------------------------------------------

  # Two nodes of a report it. The primary of b admits no client, which has an alert of its own; in c, that alert is
  # about a standby. The node of d is cut off, and the fault of e is over in 45 s.
  - name: clients cannot write
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", cluster="a", instance="a1"}', values: 1x120}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="a1"}', values: 1x120}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="a", instance="a1"}', values: 0x120}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="a", instance="a1"}', values: 1x120}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="a", instance="a1"}', values: 1x120}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="a", instance="a1"}', values: 0x120}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="a", instance="a2"}', values: 0x120}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="a", instance="a2"}', values: 1x120}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="a", instance="a2"}', values: 1x120}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="a", instance="a2"}', values: 0x120}
      - {series: 'up{job="primgr", cluster="b", instance="b1"}', values: 1x120}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="b", instance="b1"}', values: 1x120}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="b", instance="b1"}', values: 0x120}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="b", instance="b1"}', values: 1x120}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="b", instance="b1"}', values: 1x120}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="b", instance="b1"}', values: 0x120}
      - {series: 'primgr_clients_blocked{job="primgr", cluster="b", instance="b1"}', values: 1x120}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="c", instance="c1"}', values: 0x120}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="c", instance="c1"}', values: 1x120}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="c", instance="c1"}', values: 1x120}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="c", instance="c1"}', values: 0x120}
      - {series: 'primgr_clients_blocked{job="primgr", cluster="c", instance="c2"}', values: 1x120}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="d", instance="d2"}', values: 0x120}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="d", instance="d2"}', values: 0x120}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="d", instance="d2"}', values: 1x120}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="d", instance="d2"}', values: 0x120}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="e", instance="e1"}', values: 0x3 1x117}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="e", instance="e1"}', values: 1x3 0x117}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="e", instance="e1"}', values: 1x3 0x117}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="e", instance="e1"}', values: 0x120}
    promql_expr_test:
      - eval_time: 20m
        expr: max_over_time(ALERTS{alertstate="firing"}[21m])
        exp_samples:
          - {labels: '{alertname="PrimgrCannotWrite", alertstate="firing", severity="critical", cluster="a"}', value: 1}
          - {labels: '{alertname="PrimgrClientsBlocked", alertstate="firing", severity="critical", cluster="b", job="primgr", instance="b1"}', value: 1}
          - {labels: '{alertname="PrimgrCannotWrite", alertstate="firing", severity="critical", cluster="c"}', value: 1}
          - {labels: '{alertname="PrimgrClientsBlocked", alertstate="firing", severity="critical", cluster="c", job="primgr", instance="c2"}', value: 1}
          - {labels: '{alertname="PrimgrDegraded", alertstate="firing", severity="warning", cluster="d"}', value: 1}

  # Two nodes of a report it, and its hook has failed, which explains nothing. The state of b may be intended, c has a
  # more specific alert, and d is healthy again after 14 minutes.
  - name: degraded
    interval: 15s
    input_series:
      - {series: 'up{job="primgr", cluster="a", instance="a1"}', values: 1x120}
      - {series: 'primgr_state{state="Primary", job="primgr", cluster="a", instance="a1"}', values: 1x120}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="a", instance="a1"}', values: 0x120}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="a", instance="a1"}', values: 1x120}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="a", instance="a1"}', values: 0x120}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="a", instance="a1"}', values: 0x120}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="a", instance="a2"}', values: 0x120}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="a", instance="a2"}', values: 1x120}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="a", instance="a2"}', values: 0x120}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="a", instance="a2"}', values: 0x120}
      - {series: 'primgr_on_change_failures_total{job="primgr", cluster="a", instance="a1"}', values: 0 1x119}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="b", instance="b1"}', values: 0x120}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="b", instance="b1"}', values: 1x120}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="b", instance="b1"}', values: 0x120}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="b", instance="b1"}', values: 1x120}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="c", instance="c1"}', values: 0x120}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="c", instance="c1"}', values: 1x120}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="c", instance="c1"}', values: 0x120}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="c", instance="c1"}', values: 0x120}
      - {series: 'primgr_repmgrd_ready{job="primgr", cluster="c", instance="c2"}', values: 0x120}
      - {series: 'primgr_verdict{health="healthy", job="primgr", cluster="d", instance="d1"}', values: 0x55 1x65}
      - {series: 'primgr_verdict{health="degraded", job="primgr", cluster="d", instance="d1"}', values: 1x55 0x65}
      - {series: 'primgr_verdict_cannot_write{job="primgr", cluster="d", instance="d1"}', values: 0x120}
      - {series: 'primgr_verdict_may_be_intended{job="primgr", cluster="d", instance="d1"}', values: 0x120}
    promql_expr_test:
      - {eval_time: 14m45s, expr: 'ALERTS{alertstate="firing", alertname="PrimgrDegraded"}'}
      - eval_time: 30m
        expr: max_over_time(ALERTS{alertstate="firing"}[31m])
        exp_samples:
          - {labels: '{alertname="PrimgrDegraded", alertstate="firing", severity="warning", cluster="a"}', value: 1}
          - {labels: '{alertname="PrimgrOnChangeFails", alertstate="firing", severity="warning", cluster="a", job="primgr", instance="a1"}', value: 1}
          - {labels: '{alertname="PrimgrNoRepmgrd", alertstate="firing", severity="warning", cluster="c", job="primgr", instance="c2"}', value: 1}
