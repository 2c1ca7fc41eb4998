# Cases for `promtool test rules`. Series have one value per minute.
rule_files: [../../examples/deploy/alerts.yaml]
tests:
  - name: each problem fires its alert, and its healthy twin on node 2 fires none
    interval: 1m
    input_series:
      - { series: 'rx_cluster_superseded{pid="1"}', values: '1x15' }
      - { series: 'rx_cluster_links{pid="1",state="unresponsive"}', values: '1x15' }
      - { series: 'rx_cluster_topic_messages_missed_total{pid="1"}', values: '0+5x15' }
      - { series: 'rx_cluster_envelopes_unacknowledged{pid="1"}', values: '900x15' }
      - { series: 'rx_cluster_envelopes_delivered_total{pid="1"}', values: '0+600x15' }
      - { series: 'rx_cluster_envelopes_unacknowledged{pid="2"}', values: '900x15' }
      - { series: 'rx_cluster_envelopes_delivered_total{pid="2"}', values: '0+600000x15' }
      - { series: 'rx_cluster_call_errors_total{pid="1",name="a",code="X"}', values: '0+10x15' }
      - { series: 'rx_cluster_call_errors_total{pid="2",name="a",code="X"}', values: '0+1x15' }
      # A long deploy ends streams, and a short one fails a burst of calls.
      - { series: 'rx_cluster_call_errors_total{pid="2",kind="stream",code="PEER_DOWN"}', values: '0+1x15' }
      - { series: 'rx_cluster_calls_total{pid="2",kind="stream",outcome="failed"}', values: '0+1x15' }
      - { series: 'rx_cluster_call_errors_total{pid="2",name="b",code="X"}', values: '0x8 1 2 2x4' }
      - { series: 'rx_cluster_calls_total{pid="2",name="b",outcome="failed"}', values: '0x8 1 2 2x4' }
      - { series: 'rx_cluster_calls_total{pid="1",name="a",outcome="failed"}', values: '0+10x15' }
      - { series: 'rx_cluster_calls_total{pid="1",name="a",outcome="succeeded"}', values: '0+90x15' }
      - { series: 'rx_cluster_calls_total{pid="2",name="a",outcome="failed"}', values: '0+1x15' }
      - { series: 'rx_cluster_calls_total{pid="2",name="a",outcome="cancelled"}', values: '0+99x15' }
      - { series: 'rx_cluster_calls_total{pid="1",side="provider",kind="request",outcome="failed"}', values: '0x15' }
      - { series: 'rx_cluster_calls_running{pid="1",side="provider",kind="request"}', values: '3x15' }
      - { series: 'rx_cluster_calls_total{pid="2",side="provider",kind="stream",outcome="failed"}', values: '0x15' }
      - { series: 'rx_cluster_calls_running{pid="2",side="provider",kind="stream"}', values: '3x15' }
      - { series: 'rx_cluster_call_duration_seconds_bucket{pid="1",side="provider",le="1.0"}', values: '0+80x15' }
      - { series: 'rx_cluster_call_duration_seconds_count{pid="1",side="provider"}', values: '0+100x15' }
      - { series: 'rx_cluster_call_duration_seconds_bucket{pid="2",side="provider",le="1"}', values: '0+95x15' }
      - { series: 'rx_cluster_call_duration_seconds_count{pid="2",side="provider"}', values: '0+100x15' }
      - { series: 'rpc_server_call_duration_bucket{pid="3",rpc_system_name="rx_cluster",le="1"}', values: '0+80x15' }
      - { series: 'rpc_server_call_duration_count{pid="3",rpc_system_name="rx_cluster"}', values: '0+100x15' }
      - { series: 'rx_cluster_replica_state{pid="1",state="diverged"}', values: '0x10 1 0x4' }
      - { series: 'rx_cluster_replica_state{pid="1",state="foreign"}', values: '1x15' }
      - { series: 'rx_cluster_replica_state{pid="3",state="stalled"}', values: '1x15' }
      - { series: 'rx_cluster_replica_warning{pid="1",warning="snapshot-failed"}', values: '1x15' }
      - { series: 'rx_cluster_replica_warning{pid="2",warning="snapshot-failed"}', values: '0x15' }
      - { series: 'rx_cluster_store_lock_blocked_seconds{pid="1",group="s"}', values: '0+60x15' }
    promql_expr_test:
      - expr: count by (alertname, pid) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="DuplicatePid",pid="1"}', value: 1 }
          - { labels: '{alertname="PeerUnresponsive",pid="1"}', value: 1 }
          - { labels: '{alertname="ListenerTooSlow",pid="1"}', value: 1 }
          - { labels: '{alertname="ReceiverTooSlow",pid="1"}', value: 1 }
          - { labels: '{alertname="CallsFail",pid="1"}', value: 1 }
          - { labels: '{alertname="CallsStuck",pid="1"}', value: 1 }
          - { labels: '{alertname="CallsSlow",pid="1"}', value: 1 }
          - { labels: '{alertname="CallsSlow",pid="3"}', value: 1 }
          - { labels: '{alertname="ReplicaDiverged",pid="1"}', value: 1 }
          - { labels: '{alertname="ReplicaNeedsRepair",pid="1"}', value: 1 }
          - { labels: '{alertname="ReplicaNeedsRepair",pid="3"}', value: 1 }
          - { labels: '{alertname="ReplicaWarns",pid="1"}', value: 1 }
          - { labels: '{alertname="LockStuck"}', value: 1 }
  - name: what comes and goes fires by its rate, and a deploy or an expected error does not
    interval: 1m
    input_series:
      - { series: 'rx_cluster_peer_restarts_total{pid="1",peer="3"}', values: '0+1x15' }
      - { series: 'rx_cluster_peer_restarts_total{pid="1",peer="2"}', values: '0x8 1x3 2x3' }
      - { series: 'rx_cluster_links_lost_total{pid="1",peer="4"}', values: '0+1x15' }
      - { series: 'rx_cluster_values_rejected_total{pid="1"}', values: '_x12 1 1 1' }
      - { series: 'rx_cluster_values_rejected_total{pid="2"}', values: '0x15' }
      - { series: 'rx_cluster_jobs_failed_total{pid="1"}', values: '0+1x15' }
      - { series: 'rx_cluster_events_total{pid="1",type="bad-frame"}', values: '0+1x15' }
      - { series: 'rx_cluster_events_total{pid="2",type="link"}', values: '0+1x15' }
      - { series: 'rx_cluster_retained_evictions_total{pid="1",topic="t"}', values: '0+1x15' }
      - { series: 'rx_cluster_retained_evictions_total{pid="2",topic="t"}', values: '0x15' }
      - { series: 'rx_cluster_store_leases_lost_total{pid="1",group="s"}', values: '0+1x15' }
      - { series: 'rx_cluster_store_locks_lost_total{pid="1",group="s"}', values: '0x15' }
      - { series: 'rx_cluster_call_errors_total{pid="2",code="NOT_FOUND",expected="true"}', values: '0+10x15' }
      - { series: 'rx_cluster_call_errors_total{pid="2",code="KEY_MOVED"}', values: '0+10x15' }
      - { series: 'rx_cluster_call_errors_total{pid="1",code="NOT_FOUND",expected="true"}', values: '0+10x15' }
      - { series: 'rx_cluster_call_errors_total{pid="1",code="X"}', values: '0+10x15' }
      - { series: 'rx_cluster_calls_total{pid="1",outcome="failed"}', values: '0+20x15' }
      - { series: 'rx_cluster_calls_total{pid="2",outcome="failed"}', values: '0+20x15' }
      - { series: 'rx_cluster_links{cluster="a",pid="1",state="up"}', values: '0x15' }
      - { series: 'rx_cluster_links{cluster="a",pid="2",state="up"}', values: '1x15' }
      - { series: 'rx_cluster_links{cluster="b",pid="2",state="up"}', values: '0x15' }
    promql_expr_test:
      - expr: count by (alertname, pid, peer) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="PeerRestartsOften",peer="3"}', value: 1 }
          - { labels: '{alertname="LinkFlaps",peer="4"}', value: 1 }
          - { labels: '{alertname="ValuesRejected",pid="1"}', value: 1 }
          - { labels: '{alertname="RetainedValuesEvicted",pid="1"}', value: 1 }
          - { labels: '{alertname="JobFails",pid="1"}', value: 1 }
          - { labels: '{alertname="NodeReportsErrors",pid="1"}', value: 1 }
          - { labels: '{alertname="LocksLost"}', value: 1 }
          - { labels: '{alertname="CallsFail",pid="1"}', value: 1 }
          - { labels: '{alertname="InstanceAlone",pid="1"}', value: 1 }
  - name: nodes that disagree fire in the cluster bad, and their look-alikes in the cluster ok do not
    interval: 1m
    input_series:
      - { series: 'rx_cluster_members{cluster="bad",pid="1",state="known"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_running{cluster="bad",pid="1",name="a"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_started_total{cluster="bad",pid="1",name="a"}', values: '1x30' }
      - { series: 'rx_cluster_members{cluster="bad",pid="2",state="known"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_running{cluster="bad",pid="2",name="a"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_started_total{cluster="bad",pid="2",name="a"}', values: '1x30' }
      - { series: 'rx_cluster_members{cluster="bad",pid="1",state="missing"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_subscribers{cluster="bad",name="b",state="standby"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_subscribers{cluster="bad",name="b",state="stopping"}', values: '1x30' }
      - { series: 'rx_cluster_peer_restarts_total{cluster="bad",peer="3"}', values: '1x4 2x4 3x4 4x4 5x4 6x4 7x4' }
      - { series: 'rx_cluster_links_lost_total{cluster="bad",peer="3"}', values: '1x4 2x4 3x4 4x4 5x4 6x4 7x4' }
      - { series: 'rx_cluster_peer_restarts_total{cluster="bad",peer="4"}', values: '0+1x30' }
      - { series: 'rx_cluster_links_lost_total{cluster="bad",peer="4"}', values: '1+1x30' }
      - { series: 'rx_cluster_provider_hung{cluster="bad",kind="stream"}', values: '1x30' }
      - { series: 'rx_cluster_calls_running{cluster="bad",kind="stream",side="provider"}', values: '2x30' }
      - { series: 'rx_cluster_calls_total{cluster="bad",kind="stream",side="provider"}', values: '0x30' }
      - { series: 'rx_cluster_provider_hung{cluster="ok",kind="stream"}', values: '0x30' }
      - { series: 'rx_cluster_calls_running{cluster="ok",kind="stream",side="provider"}', values: '2x30' }
      - { series: 'rx_cluster_calls_total{cluster="ok",kind="stream",side="provider"}', values: '0x30' }
      # A second scrape, two namespaces, withLock, two stores, an unscraped owner, and rolling restarts.
      - { series: 'rx_cluster_members{cluster="ok",namespace="1",job="again",state="known"}', values: '1x30' }
      - { series: 'rx_cluster_members{cluster="ok",namespace="1",state="known"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_subscribers{cluster="ok",name="a",group="1",state="running"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_running{cluster="ok",pid="1",name="a"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_started_total{cluster="ok",pid="1",name="a"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_running{cluster="ok",pid="1",name="withLock"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_started_total{cluster="ok",pid="1",name="withLock"}', values: '1x30' }
      - { series: 'rx_cluster_members{cluster="ok",namespace="2",state="known"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_subscribers{cluster="ok",name="a",group="2",state="running"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_running{cluster="ok",pid="2",name="a"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_started_total{cluster="ok",pid="2",name="a"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_running{cluster="ok",pid="2",name="withLock"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_started_total{cluster="ok",pid="2",name="withLock"}', values: '1x30' }
      - { series: 'rx_cluster_jobs_subscribers{cluster="ok",name="b",state="standby"}', values: '1x30' }
      - { series: 'rx_cluster_replica_leader_changes_total{cluster="ok"}', values: '1x20 3 1 4 1 4 1 3x3' }
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 29m
        exp_samples:
          - { labels: '{alertname="ClusterSplit",cluster="bad"}', value: 1 }
          - { labels: '{alertname="MembersMissing",cluster="bad"}', value: 1 }
          - { labels: '{alertname="JobRunsTwice",cluster="bad"}', value: 1 }
          - { labels: '{alertname="JobRunsNowhere",cluster="bad"}', value: 1 }
          - { labels: '{alertname="CallsStuck",cluster="bad"}', value: 1 }
          - { labels: '{alertname="PeerRestartsOften",cluster="bad"}', value: 2 }
  - name: two events in a young series are not three
    interval: 15s
    input_series:
      - { series: 'rx_cluster_peer_restarts_total{peer="2"}', values: '_x41 0 _x3 2 _x3 2 _x3 2' }
      - { series: 'rx_cluster_links_lost_total{peer="3"}', values: '_x41 0 _x3 2 _x3 2 _x3 2' }
      - { series: 'rx_cluster_jobs_failed_total{pid="1"}', values: '_x41 0 _x3 2 _x3 2 _x3 2' }
      - { series: 'rx_cluster_store_locks_lost_total{pid="1"}', values: '_x41 0 _x3 2 _x3 2 _x3 2' }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS[15m])', eval_time: 15m, exp_samples: [] }
  - name: a dead path and a failing look-up fire once they last
    interval: 1m
    input_series:
      - { series: 'rx_cluster_paths_down{pid="1"}', values: '0 1x5' }
      - { series: 'rx_cluster_paths_down{pid="2"}', values: '0x6' }
      - { series: 'rx_cluster_look_up_failing{pid="1"}', values: '0x2 1 0x2' }
      - { series: 'rx_cluster_look_up_failing{pid="2"}', values: '0 1x5' }
    promql_expr_test:
      - expr: count by (alertname, pid) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="PathDown",pid="1"}', value: 1 }
          - { labels: '{alertname="LookUpFails",pid="2"}', value: 1 }
