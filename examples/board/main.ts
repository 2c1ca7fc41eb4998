/** Board: three instances behind one address, with a live feed, chat and presence. */
import cluster, { type Worker } from 'node:cluster'
import { createInterface } from 'node:readline'

const INSTANCES = 3

function running(): Worker[] {
  return Object.values(cluster.workers ?? {}).filter((worker) => worker !== undefined)
}

function when(worker: Worker, event: 'listening' | 'exit'): Promise<unknown> {
  return new Promise((resolve) => worker.once(event, resolve))
}

async function start(): Promise<void> {
  const worker = cluster.fork()
  // Handle errors, because a message to a worker that has just died fails with EPIPE.
  worker.on('error', console.error)
  const listening = when(worker, 'listening').then(() => true)
  const exited = when(worker, 'exit').then(() => false)
  const hasStarted = await Promise.race([listening, exited])
  if (hasStarted) return
  console.error('An instance could not start. If a port is taken, set PORT or CLUSTER_PORT.')
  process.exit(1)
}

async function stop(worker: Worker, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  worker.process.kill(signal)
  await when(worker, 'exit')
}

async function restartAll(): Promise<void> {
  for (const worker of running()) {
    await stop(worker, 'SIGTERM')
    await start()
  }
  console.log('All instances are new.')
}

async function killOldest(): Promise<void> {
  const [oldest] = running()
  if (oldest !== undefined) await stop(oldest, 'SIGKILL')
  await start()
  console.log('One instance was killed and replaced.')
}

if (cluster.isWorker) {
  await import('./server.ts')
} else {
  for (let count = 0; count < INSTANCES; count++) await start()
  const port = process.argv[2] ?? process.env['PORT'] ?? 8080
  console.log(`Open http://127.0.0.1:${port} in up to six tabs.`)
  console.log('Enter r for a rolling restart, k to kill an instance, or q to quit.')
  for await (const line of createInterface({ input: process.stdin })) {
    if (line === 'r') await restartAll()
    else if (line === 'k') await killOldest()
    else if (line === 'q') process.exit()
  }
}
