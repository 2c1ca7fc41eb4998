# Scrapes four workers of pm2 or cluster.js. Do not scrape their shared port: each scrape would
# reach another worker, and no alert with a `for` clause could fire.
#
#   prometheus --config.file prometheus.yaml
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: orders
    scrape_interval: 15s
    static_configs:
      # The worker at CLUSTER_PORT + n has its metrics at METRICS_PORT + n. A reload starts up to two
      # workers before it stops old ones, so list two more ports than workers. Two are always down.
      - targets:
          - 127.0.0.1:9464
          - 127.0.0.1:9465
          - 127.0.0.1:9466
          - 127.0.0.1:9467
          - 127.0.0.1:9468
          - 127.0.0.1:9469
