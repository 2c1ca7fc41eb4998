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
  // Handle errors, because a message to a worker that has just died fails with EPIPE.
  worker.on('error', console.error)
  const started = new Promise((resolve) => {
    worker.once('exit', () => resolve(false))
    worker.once('message', () => {
      serving.add(worker)
      resolve(true)
    })
  })
  starting.add(started)
  return started.finally(() => starting.delete(started))
}

/** Starts workers until one is ready. */
async function add() {
  if (isStopping) return
  const isReady = await start()
  if (!isReady) setTimeout(add, RESTART_MS)
}

async function reload() {
  // Wait for the workers that are still starting, because they run the old code too.
  await Promise.all(starting)
  for (const worker of [...serving]) {
    if (isStopping) return
    const isReady = await start()
    // If the new code does not start, the old workers stay.
    if (!isReady) return
    const wasServing = serving.delete(worker)
    if (!wasServing) continue
    // Avoid worker.kill(), which would disconnect the worker first.
    worker.process.kill('SIGTERM')
    // Avoid events.once(), which would reject if the worker emits an error.
    await new Promise((resolve) => worker.once('exit', resolve))
  }
}

async function stop() {
  isStopping = true
  const workers = Object.values(cluster.workers).filter((worker) => !worker.isDead())
  for (const worker of workers) worker.process.kill('SIGTERM')
  await Promise.allSettled(workers.map((worker) => once(worker, 'exit')))
  process.exit()
}

cluster.setupPrimary({ exec: fileURLToPath(new URL('express.js', import.meta.url)) })
cluster.on('exit', (worker) => {
  const wasServing = serving.delete(worker)
  if (wasServing) add()
})
process.on('SIGHUP', reload)
process.once('SIGTERM', stop)
process.once('SIGINT', stop)

const workerCount = Number(process.env.WORKERS ?? availableParallelism())
for (let count = 0; count < workerCount; count++) add()
