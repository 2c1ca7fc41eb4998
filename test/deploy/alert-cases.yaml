# Cases for `promtool test rules`. Series have one value per minute.
rule_files: [../../examples/deploy/alerts.yaml]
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
          - exp_labels: { pid: '1', reason: queue-full }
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
          - exp_labels: { pid: '1', reason: queue-full }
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
          - exp_labels: { pid: '1', state: down }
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
          - exp_labels: { pid: '1' }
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
          - exp_labels: { pid: '1' }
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
          - exp_labels: { pid: '1' }
  - name: stalls, exported without the unit
    interval: 1m
    input_series:
      - series: 'rx_cluster_event_loop_lag_total{pid="1"}'
        values: '0+10x9'
    alert_rule_test:
      - eval_time: 5m
        alertname: ProcessStalls
        exp_alerts:
          - exp_labels: { pid: '1' }
