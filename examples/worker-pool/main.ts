/** Worker pool: quick, slow and failing jobs with progress, through a rolling restart. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { createNode, isClusterError, iterate, observe, oneOf } from 'rx-cluster'
import { defer, from, lastValueFrom, mergeMap, repeat, takeWhile } from 'rxjs'
import { localConfig } from '../local-config.ts'
import { Render } from './render.ts'

const WORKER_PIDS = [1, 2]
/** The number of frames in each kind of job. */
const SLOW = 50
const QUICK = 5
const FAILING = 0

const config = await localConfig('pool', 3)
const node = await createNode(config, 3)
const workers = new Map<number, ChildProcess>()
const tally = { quick: 0, slow: 0, failing: 0, lost: 0 }
let restarts = 0

async function start(pid: number): Promise<void> {
  // `npm run example` compiles worker.ts to worker.js.
  const worker = fork(new URL('worker.js', import.meta.url), [`${pid}`, JSON.stringify(config)])
  workers.set(pid, worker)
  await once(worker, 'message')
}

async function stop(worker: ChildProcess): Promise<void> {
  worker.kill('SIGTERM')
  await once(worker, 'exit')
}

/** Runs a job on any worker, and counts how it has ended. */
async function runJob(frames: number): Promise<void> {
  try {
    await lastValueFrom(observe(node, oneOf(), Render, frames))
    if (frames === SLOW) tally.slow += 1
    else tally.quick += 1
  } catch (error) {
    // An error of the handler ends only its own job.
    if (remoteCodeOf(error) === 'NO_FRAMES') tally.failing += 1
    else tally.lost += 1
  }
}

/** Returns the code of the error that a handler has thrown. */
function remoteCodeOf(error: unknown): string | undefined {
  if (!isClusterError(error, 'REMOTE_ERROR')) return undefined
  const cause = error.cause as { code?: string } | undefined
  return cause?.code
}

/** Runs one job after another, until all workers have been restarted. */
function repeatJob(frames: number) {
  return defer(() => runJob(frames)).pipe(
    repeat(),
    takeWhile(() => restarts < WORKER_PIDS.length, true),
  )
}

await Promise.all(WORKER_PIDS.map(start))

// A job reports its progress. Leaving the loop cancels the job at its worker.
for await (const percent of iterate(node, oneOf(), Render, 100)) {
  console.log(`${percent} %`)
  if (percent === 3) break
}

// Run eight jobs at a time. While one worker restarts, they share the other's four slots.
const jobs = from([SLOW, SLOW, FAILING, QUICK, QUICK, QUICK, QUICK, QUICK])
const done = lastValueFrom(jobs.pipe(mergeMap(repeatJob)))
for (const [pid, worker] of [...workers]) {
  await stop(worker)
  await start(pid)
  restarts += 1
}
await done

const { quick, slow, failing, lost } = tally
console.log(`${quick} quick, ${slow} slow and ${failing} failing jobs`)
console.log(`${quick + slow + failing + lost} jobs during ${restarts} restarts, and ${lost} lost`)
await node.close()
await Promise.all([...workers.values()].map(stop))
