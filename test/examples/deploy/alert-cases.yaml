# Cases for `promtool test rules`. Series have one value per minute.
rule_files: [../../../examples/deploy/alerts.yaml]
tests:
  - name: the first loss
    interval: 1m
    input_series:
      - series: 'rx_cluster_dead_letters_total{pid="1",reason="queue-full"}'
        values: '0x9 50x20'
    alert_rule_test:
      - { eval_time: 9m, alertname: EnvelopesLost, exp_alerts: [] }
      - eval_time: 10m
        alertname: EnvelopesLost
        exp_alerts:
          - exp_labels: { pid: '1', reason: queue-full, severity: warning }
            exp_annotations: { summary: 'Node 1 has dead letters (queue-full): see its log' }
      - { eval_time: 17m, alertname: EnvelopesLost, exp_alerts: [] }
  - name: a loss before the first scrape
    interval: 1m
    input_series:
      - series: 'rx_cluster_dead_letters_total{pid="1",reason="queue-full"}'
        values: '50x20'
    alert_rule_test:
      - eval_time: 1m
        alertname: EnvelopesLost
        exp_alerts:
          - exp_labels: { pid: '1', reason: queue-full, severity: warning }
            exp_annotations: { summary: 'Node 1 has dead letters (queue-full): see its log' }
      - { eval_time: 7m, alertname: EnvelopesLost, exp_alerts: [] }
  - name: expired heartbeats
    interval: 1m
    input_series:
      - series: 'rx_cluster_dead_letters_total{pid="1",reason="expired"}'
        values: '0+1x9'
    alert_rule_test:
      - { eval_time: 3m, alertname: EnvelopesLost, exp_alerts: [] }
  - name: Raft traffic
    interval: 1m
    input_series:
      - series: 'rx_cluster_dead_letters_total{pid="1",reason="peer-restarted",channel="rx/raft"}'
        values: '0+1x9'
    alert_rule_test:
      - { eval_time: 3m, alertname: EnvelopesLost, exp_alerts: [] }
  - name: a peer that stays down
    interval: 1m
    input_series:
      - series: 'rx_cluster_links{pid="1",state="down"}'
        values: '1x9'
    alert_rule_test:
      - { eval_time: 1m, alertname: PeerDown, exp_alerts: [] }
      - eval_time: 2m
        alertname: PeerDown
        exp_alerts:
          - exp_labels: { pid: '1', state: down, severity: warning }
            exp_annotations: { summary: 'Node 1 cannot reach a peer: see its log' }
  - name: a long queue
    interval: 1m
    input_series:
      - series: 'rx_cluster_envelopes_queued{pid="1"}'
        values: '500x3 501x3'
    alert_rule_test:
      - { eval_time: 3m, alertname: ReceiverTooSlow, exp_alerts: [] }
      - eval_time: 5m
        alertname: ReceiverTooSlow
        exp_alerts:
          - exp_labels: { pid: '1', severity: warning }
            exp_annotations: { summary: 'Envelopes of node 1 wait for a slow receiver' }
  - name: a long pause
    interval: 1m
    input_series:
      - series: 'rx_cluster_pauses{pid="1"}'
        values: '1x9'
    alert_rule_test:
      - { eval_time: 4m, alertname: InboxStopped, exp_alerts: [] }
      - eval_time: 5m
        alertname: InboxStopped
        exp_alerts:
          - exp_labels: { pid: '1', severity: warning }
            exp_annotations: { summary: 'The inbox of node 1 has been paused for minutes' }
  - name: stalls
    interval: 1m
    input_series:
      - series: 'rx_cluster_event_loop_lag_seconds_total{pid="1"}'
        values: '0+1x5 15+10x5'
    alert_rule_test:
      - { eval_time: 5m, alertname: ProcessStalls, exp_alerts: [] }
      - eval_time: 10m
        alertname: ProcessStalls
        exp_alerts:
          - exp_labels: { pid: '1', severity: warning }
            exp_annotations: { summary: 'The event loop of node 1 keeps being blocked' }
  - name: stalls, exported without the unit
    interval: 1m
    input_series:
      - series: 'rx_cluster_event_loop_lag_total{pid="1"}'
        values: '0+10x9'
    alert_rule_test:
      - eval_time: 5m
        alertname: ProcessStalls
        exp_alerts:
          - exp_labels: { pid: '1', severity: warning }
            exp_annotations: { summary: 'The event loop of node 1 keeps being blocked' }
  - name: a handover, then no leader
    interval: 1m
    input_series:
      - series: 'rx_cluster_replica_role{group="s",pid="1",role="leader"}'
        values: '1 1 0x8'
      - series: 'rx_cluster_replica_role{group="s",pid="2",role="leader"}'
        values: '0 0 0 1 1 0x5'
    alert_rule_test:
      - { eval_time: 4m, alertname: GroupHasNoLeader, exp_alerts: [] }
      - eval_time: 6m
        alertname: GroupHasNoLeader
        exp_alerts:
          - exp_labels: { group: s, severity: critical }
            exp_annotations: { summary: 'Group s cannot write: run rx-cluster store status' }
  - name: a member that disappears, beside a removed one that remembers more voters
    interval: 1m
    input_series:
      - series: 'rx_cluster_replica_role{group="s",pid="1",role="leader"}'
        values: '1x20'
      - series: 'rx_cluster_replica_voters{group="s",pid="1"}'
        values: '3x20'
      - series: 'rx_cluster_replica_voters{group="s",pid="4"}'
        values: '4x20'
      - series: 'rx_cluster_replica_state{group="s",pid="1",state="current"}'
        values: '1x20'
      - series: 'rx_cluster_replica_state{group="s",pid="2",state="current"}'
        values: '1x20'
      - series: 'rx_cluster_replica_state{group="s",pid="3",state="current"}'
        values: '1x9 stale'
    alert_rule_test:
      - { eval_time: 14m, alertname: GroupDegraded, exp_alerts: [] }
      - eval_time: 15m
        alertname: GroupDegraded
        exp_alerts:
          - exp_labels: { group: s, severity: warning }
            exp_annotations: { summary: 'Group s lacks a voter: run rx-cluster store status' }
  - name: a wiped replica
    interval: 1m
    input_series:
      - series: 'rx_cluster_replica_state{group="s",pid="3",state="excluded"}'
        values: '0x4 1x5'
      - series: 'rx_cluster_replica_state{group="s",pid="1",state="current"}'
        values: '1x10'
    alert_rule_test:
      - { eval_time: 5m, alertname: ReplicaNeedsRepair, exp_alerts: [] }
      - eval_time: 6m
        alertname: ReplicaNeedsRepair
        exp_alerts:
          - exp_labels: { group: s, pid: '3', state: excluded, severity: critical }
            exp_annotations: { summary: 'Replica 3 is excluded: run rx-cluster store status' }
  - name: a rolling restart, then constant elections
    interval: 1m
    input_series:
      - series: 'rx_cluster_replica_leader_changes_total{group="s",pid="1"}'
        values: '1x15 1+1x5 6x15 6+1x15'
    alert_rule_test:
      - { eval_time: 25m, alertname: FrequentLeaderChanges, exp_alerts: [] }
      - eval_time: 50m
        alertname: FrequentLeaderChanges
        exp_alerts:
          - exp_labels: { group: s, severity: warning }
            exp_annotations: { summary: 'Group s keeps changing its leader: run rx-cluster store status' }
  - name: a slow disk, a stalled one, and a busy process
    interval: 1m
    input_series:
      - series: 'rx_cluster_replica_syncs_total{group="s",pid="1"}'
        values: '0+100x20'
      - series: 'rx_cluster_replica_syncs_total{group="s",pid="3"}'
        values: '0+20x20'
      - series: 'rx_cluster_replica_sync_time_seconds_total{group="s",pid="3"}'
        values: '0+60x20'
      - series: 'rx_cluster_replica_disk_time_seconds_total{group="s",pid="3"}'
        values: '0+0.1x20'
      - series: 'rx_cluster_replica_sync_pending_seconds{group="s",pid="3"}'
        values: '3x20'
      - series: 'rx_cluster_replica_disk_time_seconds_total{group="s",pid="1"}'
        values: '0+1x9 50+50x10'
      - series: 'rx_cluster_replica_sync_pending_seconds{group="s",pid="2"}'
        values: '0x9 30+60x10'
    alert_rule_test:
      - { eval_time: 9m, alertname: SlowDisk, exp_alerts: [] }
      - eval_time: 18m
        alertname: SlowDisk
        exp_alerts:
          - exp_labels: { group: s, pid: '1', severity: warning }
            exp_annotations: { summary: 'The disk of replica 1 of s is slow' }
          - exp_labels: { group: s, pid: '2', severity: warning }
            exp_annotations: { summary: 'The disk of replica 2 of s is slow' }
  - name: a deleted folder and an invalid config file
    interval: 1m
    input_series:
      - series: 'rx_cluster_replica_state{group="s",pid="2",state="disk-full"}'
        values: '1x5'
      - series: 'rx_cluster_replica_warning{group="s",pid="2",warning="folder-missing"}'
        values: '1x5'
      - series: 'rx_cluster_peers_unusable{pid="1"}'
        values: '0 1x4'
    alert_rule_test:
      - { eval_time: 5m, alertname: ReplicaNeedsRepair, exp_alerts: [] }
      - eval_time: 5m
        alertname: ReplicaLostFolder
        exp_alerts:
          - exp_labels: { group: s, pid: '2', warning: folder-missing, severity: critical }
            exp_annotations: { summary: 'Replica 2 has lost its folder: stop no member, and run rx-cluster store status' }
      - { eval_time: 2m, alertname: PeersUnusable, exp_alerts: [] }
      - eval_time: 4m
        alertname: PeersUnusable
        exp_alerts:
          - exp_labels: { pid: '1', severity: warning }
            exp_annotations: { summary: 'Node 1 ignores its config file or a discovered peer: see its log' }
  - name: a growing store
    interval: 1m
    input_series:
      - series: 'rx_cluster_store_size_bytes{group="s",pid="1"}'
        values: '70+1x20'
      - series: 'rx_cluster_store_limit_bytes{group="s",pid="1"}'
        values: '100x20'
    alert_rule_test:
      - { eval_time: 15m, alertname: StoreNearlyFull, exp_alerts: [] }
      - eval_time: 16m
        alertname: StoreNearlyFull
        exp_alerts:
          - exp_labels: { group: s, severity: warning }
            exp_annotations: { summary: 'Store s is nearly full: delete keys, or raise its heap or maxStoreBytes' }
  - name: two stores in one heap
    interval: 1m
    input_series:
      - series: 'rx_cluster_store_heap_ratio{group="a",pid="1"}'
        values: '0.1x10'
      - series: 'rx_cluster_store_heap_ratio{group="b",pid="1"}'
        values: '0.04x4 0.06x5'
      - series: 'rx_cluster_store_heap_ratio{group="a",pid="2"}'
        values: '0.1x10'
    alert_rule_test:
      - { eval_time: 5m, alertname: StoreOutgrowsHeap, exp_alerts: [] }
      - eval_time: 6m
        alertname: StoreOutgrowsHeap
        exp_alerts:
          - exp_labels: { pid: '1', severity: warning }
            exp_annotations: { summary: 'The stores of node 1 are outgrowing its heap: give it more memory, or delete keys' }
  - name: a certificate with 14 days and 5 minutes left, whose successor does not load
    interval: 1m
    input_series:
      - series: 'rx_cluster_certificate_expiry_timestamp_seconds{pid="1",certificate="node"}'
        values: '1209900x9'
      - series: 'rx_cluster_certificate_reload_failed{pid="1"}'
        values: '1x9'
    alert_rule_test:
      - { eval_time: 4m, alertname: CertificateExpires, exp_alerts: [] }
      - eval_time: 6m
        alertname: CertificateExpires
        exp_alerts:
          - exp_labels: { pid: '1', certificate: node, severity: warning }
            exp_annotations: { summary: 'The node certificate of node 1 expires within 14 days' }
      - { eval_time: 4m, alertname: CertificateReloadFails, exp_alerts: [] }
      - eval_time: 6m
        alertname: CertificateReloadFails
        exp_alerts:
          - exp_labels: { pid: '1', severity: warning }
            exp_annotations: { summary: 'Node 1 cannot load its new TLS files' }
