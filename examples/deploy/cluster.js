/**
 * Runs instances as workers of `node:cluster`. They share the HTTP port, and each joins by itself.
 * SIGHUP replaces them one at a time. prometheus.yaml has the ports of their metrics.
 *
 *     CLUSTER_HOST=127.0.0.1 WORKERS=4 node cluster.js
 */
import cluster from 'node:cluster'
import { once } from 'node:events'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'

const RESTART_MS = 1_000
const serving = new Set()
const starting = new Set()
let isStopping = false

/** @returns {Promise<boolean>} whether the new worker has joined and listens */
function start() {
  const worker = cluster.fork()
  const started = new Promise((resolve) => {
    worker.once('exit', () => resolve(false))
    worker.once('message', () => resolve(Boolean(serving.add(worker))))
  })
  starting.add(started)
  return started.finally(() => starting.delete(started))
}

/** Starts workers until one is ready. */
async function add() {
  if (!isStopping && !(await start())) setTimeout(add, RESTART_MS).unref()
}

async function reload() {
  // A worker that is still starting runs the old code too.
  await Promise.all(starting)
  for (const worker of [...serving]) {
    // If the new code does not start, the old workers stay.
    if (isStopping || !(await start())) return
    if (!serving.delete(worker)) continue
    // Not worker.kill(), which disconnects first.
    worker.process.kill('SIGTERM')
    await once(worker, 'exit')
  }
}

function stop() {
  isStopping = true
  for (const worker of Object.values(cluster.workers)) worker.process.kill('SIGTERM')
}

cluster.setupPrimary({ exec: fileURLToPath(new URL('express.js', import.meta.url)) })
cluster.on('exit', (worker) => serving.delete(worker) && add())
process.on('SIGHUP', reload).once('SIGTERM', stop).once('SIGINT', stop)
for (let count = Number(process.env.WORKERS ?? availableParallelism()); count > 0; count--)
  void add()
