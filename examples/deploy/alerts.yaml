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
