// Instances under pm2, which find each other on this host.
//
//   pm2 start ecosystem.config.cjs
//   pm2 scale orders 6
//   pm2 reload orders
//
// To span machines, replace CLUSTER_HOST by CLUSTER_DNS, CLUSTER_SCHEME: 'tls' and
// RX_CLUSTER_SECRET_FILE.
// prometheus.yaml has the ports of their metrics.
module.exports = {
  apps: [
    {
      name: 'orders',
      script: 'express.js',
      exec_mode: 'cluster',
      instances: 4,
      // Give another cluster on this host its own name, and ports at least 64 away from these. A
      // running cluster must keep its name and CLUSTER_PORT: instances that differ never meet.
      env: {
        CLUSTER_NAME: 'orders.production',
        CLUSTER_HOST: '127.0.0.1',
        CLUSTER_PORT: '7200',
        METRICS_PORT: '9464',
      },
      // A reload stops the old process only when the new one has joined and listens.
      wait_ready: true,
      listen_timeout: 65_000,
      // Covers 3 s for HTTP requests, then closeTimeoutMs (5 s). The default is 1.6 s.
      kill_timeout: 15_000,
    },
  ],
}
