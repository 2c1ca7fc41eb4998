// A worker thread opens a node over TCP and ends without having closed it: by itself, or by an error
// while the node runs, closes or starts.
import { Worker, isMainThread, workerData } from 'node:worker_threads'
import { createNode } from '../../../dist/index.js'
import { Router } from 'zeromq'
import { filter, firstValueFrom } from 'rxjs'

if (isMainThread) {
  const codes = []
  for (const end of ['exit', 'error', 'closing', 'starting']) {
    const worker = new Worker(new URL(import.meta.url), { workerData: end })
    worker.on('error', () => undefined)
    codes.push(await new Promise((resolve) => worker.once('exit', resolve)))
  }
  console.log(JSON.stringify(codes))
} else {
  const peers = [1, 2].map((pid) => ({
    pid,
    endpoint: `tcp://127.0.0.1:${pid}`,
    bind: 'tcp://127.0.0.1:0',
  }))
  const node = await createNode({ peers }, 1)
  await firstValueFrom(node.links.pipe(filter((links) => links.get(2)?.state === 'down')))
  if (workerData === 'exit') process.exit(0)
  if (workerData === 'closing') await endIn('close', () => node.close())
  if (workerData === 'starting') await endIn('bind', () => createNode({ peers }, 2))
  throw new Error('this thread ends')
}

/** Starts `work`, and ends the thread as soon as a method of a listening socket has been called. */
function endIn(prefix, work) {
  let isEnding = false
  for (const name of [prefix, `${prefix}Sync`]) {
    const original = Router.prototype[name]
    const value = function (...args) {
      original.apply(this, args)
      if (isEnding) return
      isEnding = true
      process.exit(1)
    }
    if (original !== undefined) Object.defineProperty(Router.prototype, name, { value })
  }
  return work()
}
