/** Worker pool: quick, slow and failing jobs with progress, through a rolling restart. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import * as t from 'io-ts'
import { createNode, defineStream, isClusterError, iterate, observe, oneOf, serve } from 'rx-cluster'
import { defer, from, lastValueFrom, mergeMap, repeat, takeWhile } from 'rxjs'
import { localConfig } from '../local-config.ts'

const Render = defineStream({ name: 'render', request: t.number, value: t.number })
const [, file = '', json, pid = 3] = process.argv
const config = json === undefined ? await localConfig('pool', 3) : JSON.parse(json)
const node = await createNode(config, Number(pid))

async function* render(frames: number, signal: AbortSignal): AsyncGenerator<number> {
  if (frames < 1) throw Object.assign(new Error('nothing to render'), { code: 'NO_FRAMES' })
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
  const tally = { quick: 0, slow: 0, failing: 0, lost: 0 }
  const run = async (frames: number): Promise<void> => {
    try {
      await lastValueFrom(observe(node, oneOf(), Render, frames))
      tally[frames < 50 ? 'quick' : 'slow']++
    } catch (error) {
      // An error of the handler ends only its own job.
      const cause = isClusterError(error, 'REMOTE_ERROR') ? error.cause : undefined
      tally[(cause as { code?: string })?.code === 'NO_FRAMES' ? 'failing' : 'lost']++
    }
  }
  // Eight jobs at a time: while a worker restarts, they take turns at the other's four slots.
  const loop = (frames: number) =>
    defer(() => run(frames)).pipe(repeat(), takeWhile(() => restarts < 2, true))
  const done = lastValueFrom(from([50, 50, 0, 5, 5, 5, 5, 5]).pipe(mergeMap(loop)))
  for (const [index, worker] of workers.entries()) {
    worker.kill('SIGTERM')
    await once(worker, 'exit')
    await once((workers[index] = start(index + 1)), 'message')
    restarts++
  }
  await done
  const { quick, slow, failing, lost } = tally
  console.log(`${quick} quick, ${slow} slow and ${failing} failing jobs`)
  console.log(`${quick + slow + failing + lost} jobs during ${restarts} restarts, and ${lost} lost`)
  await node.close()
  for (const worker of workers) worker.kill('SIGTERM')
}
