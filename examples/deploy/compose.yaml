# Instances that find each other by the addresses of their service name.
#
#   rx-cluster keygen --shared --out cluster.secret
#   sudo chown 1000 cluster.secret
#   docker compose up --scale orders=3
#
# The Dockerfile builds the image.
services:
  orders:
    image: registry.example/orders:1
    command: [node, express.js]
    # Compose mounts the secret with its owner and mode on the host, so this user must own it.
    user: '1000:1000'
    # Restart the process, because it exits if the members refuse to let it join.
    restart: unless-stopped
    environment:
      # A running cluster must keep its name: instances with different names never meet.
      CLUSTER_NAME: orders.${COMPOSE_PROJECT_NAME}
      CLUSTER_DNS: orders
      # A running cluster must keep its scheme: write tcp if it runs on ZeroMQ.
      CLUSTER_SCHEME: tls
      RX_CLUSTER_SECRET_FILE: /run/secrets/cluster
    secrets: [cluster]
    scale: 3
    # Covers 3 s for HTTP requests, then closeTimeoutMs (5 s) for queued messages.
    stop_grace_period: 15s
    healthcheck:
      test:
        [
          CMD,
          node,
          -e,
          "fetch('http://127.0.0.1:8080/readyz').then((r) => process.exit(r.ok ? 0 : 1))",
        ]
      interval: 5s
secrets:
  cluster:
    file: ./cluster.secret
