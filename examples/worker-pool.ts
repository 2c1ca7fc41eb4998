/** Worker pool: jobs with progress and cancellation, through a rolling restart. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import * as t from 'io-ts'
import { createNode, defineStream, iterate, observe, oneOf, serve } from 'rx-cluster'
import { count, last, lastValueFrom, mergeMap, range, repeat, takeWhile } from 'rxjs'
import { localConfig } from './local-config.ts'

const Render = defineStream({ name: 'render', request: t.number, value: t.number })
const [, file = '', json, pid = 3] = process.argv
const config = json === undefined ? await localConfig('pool', 3) : JSON.parse(json)
const node = await createNode(config, Number(pid))

async function* render(frames: number, signal: AbortSignal): AsyncGenerator<number> {
  for (let done = 1; done <= frames; done++) yield sleep(10, (100 * done) / frames, { signal })
}

if (json !== undefined) {
  // At SIGTERM, the worker takes no more jobs, and closes after the running ones.
  const options = { concurrency: 4, until: node.closing }
  serve(node, Render, ({ msg }, { signal }) => render(msg, signal), options).subscribe()
  process.once('SIGTERM', () => void node.close())
  process.send?.('ready')
} else {
  const start = (worker: number) => fork(file, [JSON.stringify(config), `${worker}`])
  const workers = [1, 2].map(start)
  await Promise.all(workers.map((worker) => once(worker, 'message')))
  for await (const percent of iterate(node, oneOf(), Render, 100)) {
    console.log(`${percent} %`)
    if (percent === 3) break // Cancels the job at its worker.
  }
  let restarts = 0
  const jobs = range(8).pipe(mergeMap(() => observe(node, oneOf(), Render, 5).pipe(last())))
  const underLoad = jobs.pipe(repeat()).pipe(takeWhile(() => restarts < 2))
  const done = lastValueFrom(underLoad.pipe(count()))
  for (const [index, worker] of workers.entries()) {
    worker.kill('SIGTERM')
    await once(worker, 'exit')
    await once((workers[index] = start(index + 1)), 'message')
    restarts++
  }
  console.log(`${await done} jobs during ${restarts} restarts, and none failed`)
  await node.close()
  for (const worker of workers) worker.kill('SIGTERM')
}
