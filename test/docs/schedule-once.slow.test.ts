/** The recipe `onScheduleOnce`. */
// @module-tag simulation
import { collectWarnings } from '../api/kit.ts'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cron } from 'croner'
import { expect, it } from 'vitest'
import type { ClusterNode } from '../../src/index.ts'
import { connectStore, openStore } from '../../src/raft.ts'
import { type AsyncWorld, simStorage, simulateAsync } from '../../src/testing.ts'
import { SCHEDULE_ONCE, runSample } from './store-samples.ts'

const MEMBERS = [1, 2, 3]
const INSTANCES = [4, 5]
const PERIOD_MS = 120_000
const WORK_MS = 20_000
const LIMIT_MS = 40_000

/** A job that is due every two minutes. */
interface Job {
  readonly world: AsyncWorld
  /** How each run that has started has ended. */
  readonly runs: { pid: number; outcome: 'running' | 'done' | 'aborted' }[]
  readonly logged: unknown[]
  /** What the next runs do. */
  work: (signal: AbortSignal) => Promise<unknown>
  /** Sleeps until this long after the nth due time. */
  until(due: number, offsetMs: number): Promise<void>
}

async function withJob(body: (job: Job) => Promise<void>): Promise<void> {
  collectWarnings()
  let job: Job
  async function protocol(node: ClusterNode, local: Parameters<typeof simStorage>[0]) {
    const group = { group: 'store', members: MEMBERS }
    if (MEMBERS.includes(node.pid))
      return void openStore(node, { ...group, storage: simStorage(local) })
    async function work({ signal }: { signal: AbortSignal }) {
      const run: Job['runs'][number] = { pid: node.pid, outcome: 'running' }
      job.runs.push(run)
      await job.work(signal).finally(() => (run.outcome = signal.aborted ? 'aborted' : 'done'))
    }
    const log = (what: unknown) => job.logged.push(what)
    runSample(`${SCHEDULE_ONCE}\nonScheduleOnce(store, 'job', cron, work, ${LIMIT_MS})`, {
      store: connectStore(node, group),
      cron: new Cron('*/2 * * * *', { timezone: 'UTC' }),
      work,
      console: { warn: log, error: log },
    })
  }
  await simulateAsync({ peers: 5, connected: true, protocol }, async (world) => {
    const firstDueMs = world.nowMs + PERIOD_MS - world.as(1, () => Date.now() % PERIOD_MS)
    job = {
      world,
      runs: [],
      logged: [],
      work: (signal) => sleep(WORK_MS, undefined, { signal }),
      until: (due, offsetMs) =>
        world.sleep(firstDueMs + (due - 1) * PERIOD_MS + offsetMs - world.nowMs),
    }
    await job.until(1, -1_000)
    expect(job.runs).toEqual([])
    await job.until(2, -10_000)
    expect(outcomesOf(job)).toEqual(['done'])
    await body(job)
  })
}

const outcomesOf = ({ runs }: Job) => runs.map(({ outcome }) => outcome)

it.each([-2_000, 0, 5_000])(
  'starts one run if its owner pauses %i ms after the due time',
  (offsetMs) =>
    withJob(async (job) => {
      const { pid } = job.runs[0]!
      await job.until(2, offsetMs)
      job.world.pause(pid)
      await job.world.sleep(15_000)
      job.world.resume(pid)
      await job.until(3, -1_000)
      expect(outcomesOf(job)).toEqual(['done', 'done'])
    }),
)

// With this delay, the owner reads the key and sends its claim within 100 ms.
it.each([10, 30, 50, 70, 90])(
  'starts one run if its owner is cut off %i ms after the due time',
  (offsetMs) =>
    withJob(async (job) => {
      const { world } = job
      const { pid } = job.runs[0]!
      world.inject('delay 15ms')
      await job.until(2, offsetMs)
      world.partition(
        [pid],
        world.pids.filter((other) => other !== pid),
      )
      await world.sleep(15_000)
      world.heal()
      await job.until(3, -1_000)
      expect(outcomesOf(job)).toEqual(['done', 'done'])
    }),
)

it.each([50, 80, 110])(
  'finishes one run if its owner closes %i ms after the due time, during its claim',
  (offsetMs) =>
    withJob(async (job) => {
      job.world.inject('delay 15ms')
      await job.until(2, offsetMs)
      await job.world.node(job.runs[0]!.pid).close()
      await job.until(3, -1_000)
      expect(outcomesOf(job)).toEqual(['done', 'done'])
    }),
)

it('starts its run as soon as it wakes, if its owner pauses and loses the lock during its claim', () =>
  withJob(async (job) => {
    const { pid } = job.runs[0]!
    job.world.inject('delay 15ms')
    await job.until(2, 100)
    expect(job.runs).toHaveLength(1)
    job.world.pause(pid)
    await job.world.sleep(15_000)
    job.world.resume(pid)
    await job.world.sleep(1_000)
    expect(job.runs.map((run) => run.pid)).toEqual([pid, pid])
  }))

it('catches up once after all nodes were down for three due times', () =>
  withJob(async (job) => {
    for (const pid of job.world.pids) job.world.crash(pid)
    await job.until(4, 10_000)
    for (const pid of job.world.pids) job.world.restart(pid)
    await job.until(5, -1_000)
    expect(outcomesOf(job)).toEqual(['done', 'done'])
  }))

it.each([-1_000, 5_000])(
  'finishes one run if the majority is lost %i ms after the due time',
  (offsetMs) =>
    withJob(async (job) => {
      await job.until(2, offsetMs)
      job.world.partition([1, ...INSTANCES], [2], [3])
      await job.world.sleep(60_000)
      job.world.heal()
      await job.until(3, -1_000)
      expect(outcomesOf(job)).toEqual(['done', 'done'])
    }),
)

it('logs a run that fails, and starts the next one only when it is due', () =>
  withJob(async (job) => {
    const error = new Error('one address is invalid')
    job.work = () => Promise.reject(error)
    await job.until(3, 10_000)
    expect([job.runs.length, job.logged]).toEqual([3, [error, error]])
  }))

it('aborts a run that hangs, and starts the next one', () =>
  withJob(async (job) => {
    job.work = (signal) => sleep(3_600_000, undefined, { signal })
    await job.until(2, LIMIT_MS - 1_000)
    expect(outcomesOf(job)).toEqual(['done', 'running'])
    await job.until(3, 1_000)
    expect(outcomesOf(job)).toEqual(['done', 'aborted', 'running'])
  }))

it.each([
  ['closed', 'aborted'],
  ['killed', 'running'],
])('does not repeat a run whose process is %s', (how, outcome) =>
  withJob(async (job) => {
    const { pid } = job.runs[0]!
    await job.until(2, 5_000)
    if (how === 'closed') await job.world.node(pid).close()
    else job.world.crash(pid)
    await job.until(3, 30_000)
    expect(outcomesOf(job)).toEqual(['done', outcome, 'done'])
  }),
)

it('warns of a last run that lies in the future, and does not start it again', () =>
  withJob(async (job) => {
    const { pid } = job.runs[0]!
    job.world.inject(`skew ${pid} x1 +86400000ms`)
    await job.until(2, 50_000)
    job.world.crash(pid)
    const { length } = job.runs
    await job.until(3, 30_000)
    expect(job.runs).toHaveLength(length)
    expect(job.logged).toContainEqual(expect.stringContaining('lies in the future'))
  }))
