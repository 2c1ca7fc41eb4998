# Prometheus alert rules for rx-cluster. List this file under `rule_files`.
groups:
  - name: rx-cluster
    rules:
      # Heartbeats expire while a peer is down, and replicas and store clients retransmit, so
      # neither counts as a loss. The second half finds losses from before a series' first scrape.
      - alert: EnvelopesLost
        expr: |
          increase(rx_cluster_dead_letters_total{reason!="expired", channel!~"rx/(raft|store)"}[5m]) > 0
          or (
            rx_cluster_dead_letters_total{reason!="expired", channel!~"rx/(raft|store)"} > 0
            unless last_over_time(rx_cluster_dead_letters_total[1h] offset 5m)
          )
        annotations:
          summary: 'Node {{ $labels.pid }} has dead letters ({{ $labels.reason }}): see its log'
      - alert: PeerDown
        expr: rx_cluster_links{state="down"} > 0
        for: 2m
      - alert: ReceiverTooSlow
        expr: rx_cluster_envelopes_queued > 500
        for: 1m
      - alert: InboxStopped
        expr: rx_cluster_pauses > 0
        for: 5m
      # OpenTelemetry's Prometheus exporter for JavaScript omits the unit from the name.
      - alert: ProcessStalls
        expr: |
          rate(rx_cluster_event_loop_lag_seconds_total[5m]) > 0.05
          or rate(rx_cluster_event_loop_lag_total[5m]) > 0.05
      # Lower the threshold if your certificates are short-lived.
      - alert: CertificateExpires
        expr: |
          (rx_cluster_certificate_expiry_timestamp_seconds or rx_cluster_certificate_expiry_timestamp)
          - time() < 14 * 86400
      - alert: CertificateReloadFails
        expr: rx_cluster_certificate_reload_failed == 1
        for: 5m
  - name: rx-cluster-replicas
    rules:
      - alert: GroupHasNoLeader
        expr: max by (cluster, group) (rx_cluster_replica_role{role="leader"}) == 0
        for: 1m
        annotations:
          summary: 'Group {{ $labels.group }} cannot write: run rx-cluster store status'
      # Also finds a member whose process is gone, and so has no series.
      - alert: GroupDegraded
        expr: |
          sum by (cluster, group) (rx_cluster_replica_state{state="current"})
          < max by (cluster, group) (
            rx_cluster_replica_voters and ignoring (role) rx_cluster_replica_role{role="leader"} == 1
          )
        for: 5m
        annotations:
          summary: 'Group {{ $labels.group }} lacks a voter: run rx-cluster store status'
      - alert: ReplicaNeedsRepair
        expr: rx_cluster_replica_state{state=~"excluded|failed|disk-full"} == 1
        for: 1m
        annotations:
          summary: 'Replica {{ $labels.pid }} is {{ $labels.state }}: run rx-cluster store status'
      # A rolling restart of five members can cause five.
      - alert: FrequentLeaderChanges
        expr: max by (cluster, group) (increase(rx_cluster_replica_leader_changes_total[15m])) > 6
      - alert: SlowDisk
        expr: |
          (
            rate(rx_cluster_replica_sync_time_seconds_total[5m])
            or rate(rx_cluster_replica_sync_time_total[5m])
          ) / rate(rx_cluster_replica_syncs_total[5m]) > 0.25
          or rx_cluster_replica_sync_pending_seconds > 2
          or rx_cluster_replica_sync_pending > 2
        for: 2m
      - alert: StoreNearlyFull
        expr: max by (cluster, group) (rx_cluster_store_size_bytes / rx_cluster_store_limit_bytes) > 0.8
        for: 5m
        annotations:
          summary: 'Store {{ $labels.group }} is nearly full: delete keys or raise maxStoreBytes'
