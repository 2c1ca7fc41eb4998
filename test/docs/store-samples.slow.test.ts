/**
 * After each fault, every store sample works again, or has ended its process. The deploy recipes need
 * real processes, so `test/examples/deploy/store-faults.slow.test.ts` has them.
 */
// @module-tag simulation
import { setTimeout as sleep } from 'node:timers/promises'
import { format } from 'node:util'
import { type Observable, config, firstValueFrom } from 'rxjs'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { ClusterNode } from '../../src/index.ts'
import { type Store, connectStore, openStore } from '../../src/raft.ts'
import { type AsyncWorld, simStorage, simulateAsync } from '../../src/testing.ts'
import { collectWarnings } from '../api/kit.ts'
import { STORE_SAMPLES, type StoreSample, runSample } from './store-samples.ts'

const MEMBERS = [1, 2, 3]
const CLIENTS = [4, 5]
/** The node from which the test looks at the store. */
const OBSERVER = 6
const GROUP = { group: 'store', members: MEMBERS }
/** How long `cleanUp` takes to notice its signal. */
const QUERY_MS = 2_000

/** The processes that run one sample, and what they have done. */
class Application {
  world!: AsyncWorld
  readonly sample: StoreSample
  readonly pids: readonly number[]
  /** The codes of the errors that have ended a process. */
  readonly exits: unknown[] = []
  readonly logs: [pid: number, line: string][] = []
  /** The processes that are inside `cleanUp`. */
  readonly working = new Set<number>()
  runs = 0
  overlaps = 0

  constructor(sample: StoreSample) {
    this.sample = sample
    this.pids = sample.needsReplica === true ? MEMBERS : CLIENTS
  }

  start(node: ClusterNode, local: Parameters<typeof simStorage>[0]): void {
    const { pid } = node
    const member = MEMBERS.includes(pid)
      ? openStore(node, { ...GROUP, storage: simStorage(local) })
      : undefined
    if (!this.pids.includes(pid)) return
    let lastError: { code?: string } | undefined
    const exit = () => {
      this.exits.push(lastError?.code)
      process.exit(1)
    }
    runSample(this.sample.code, {
      node,
      store: member ?? connectStore(node, GROUP),
      replica: member?.replica,
      cleanUp: (_: number, signal: AbortSignal) => this.#cleanUp(pid, signal),
      process: { exit },
      console: {
        log: (...values: unknown[]) => this.logs.push([pid, format('%o', values)]),
        warn: (text: string) => expect.unreachable(text),
        error: (error: { code?: string }) => (lastError = error),
      },
    })
  }

  async #cleanUp(pid: number, signal: AbortSignal): Promise<void> {
    this.runs++
    if (this.working.size > 0) this.overlaps++
    this.working.add(pid)
    for (let query = 0; query < 3 && !signal.aborted; query++) await sleep(QUERY_MS)
    this.working.delete(pid)
  }

  /** Uses a new client each time, because the group may have been replaced. */
  call<T>(call: (store: Store) => Observable<T>): Promise<T> {
    return this.world.as(OBSERVER, async (node) => {
      await using store = connectStore(node, GROUP)
      return await firstValueFrom(call(store))
    })
  }

  async expectToWork(): Promise<void> {
    const { keyOf, logs, isJob } = this.sample
    if (logs) await this.call((store) => store.delete(logs.probe))
    await this.world.sleep(20_000)
    this.logs.length = 0
    this.runs = 0
    if (logs) await this.call((store) => store.put(logs.probe, 1))
    await this.world.sleep(isJob === true ? 120_000 : 25_000)
    if (isJob === true) expect(this.runs).toBeGreaterThan(0)
    const keys = (await this.call((store) => store.list(''))).map(({ key }) => key)
    for (const pid of this.pids) {
      if (keyOf) expect(keys).toContain(keyOf(pid))
      if (logs) expect(this.logs).toContainEqual([pid, expect.stringContaining(logs.text)])
    }
  }

  /** Waits until a run of the job has just begun, so that a fault meets it. */
  async untilBusy(): Promise<void> {
    if (this.sample.isJob !== true) return
    for (const { runs } = this; this.runs === runs;) await this.world.sleep(100)
  }
}

async function withApplication(
  sample: StoreSample,
  fault: (application: Application) => Promise<void>,
) {
  collectWarnings()
  const application = new Application(sample)
  const { onUnhandledError } = config
  onTestFinished(() => void (config.onUnhandledError = onUnhandledError))
  const protocol = async (node: ClusterNode, local: Parameters<typeof simStorage>[0]) =>
    application.start(node, local)
  await simulateAsync({ peers: 6, connected: true, protocol }, async (world) => {
    application.world = world
    // Node.js ends a process at an unhandled error, whereas the simulator would fail the run.
    config.onUnhandledError = (error) => {
      application.exits.push(error.code)
      process.exit(1)
    }
    await application.expectToWork()
    await application.untilBusy()
    await fault(application)
    await application.expectToWork()
  })
  return application
}

describe.each(Object.entries(STORE_SAMPLES))('%s', (_, sample) => {
  it('recovers from a pause of its processes', async () => {
    const { exits } = await withApplication(sample, async ({ world, pids }) => {
      for (const pid of pids) {
        world.pause(pid)
        await world.sleep(15_000)
        world.resume(pid)
        await world.sleep(5_000)
      }
    })
    expect(exits).toEqual([])
  })

  it('recovers from a minute without a majority', async () => {
    const { exits } = await withApplication(sample, async ({ world }) => {
      world.partition([1, ...CLIENTS, OBSERVER], [2], [3])
      await world.sleep(60_000)
      world.heal()
    })
    expect(exits).toEqual([])
  })

  it('works after a rolling deploy, in which no runs overlap or are cut off', async () => {
    const { exits, overlaps } = await withApplication(sample, async (application) => {
      const { world, working } = application
      // The process that runs the job goes first.
      for (const pid of new Set([...working, ...CLIENTS, ...MEMBERS])) {
        await world.node(pid).close()
        expect(working).not.toContain(pid)
        world.restart(pid)
        await world.sleep(3_000)
      }
    })
    expect([exits, overlaps]).toEqual([[], 0])
  })

  it('works in a new group, after a restart of the clients that have exited', async () => {
    await withApplication(sample, async ({ world, exits, working }) => {
      for (const pid of MEMBERS) world.inject(`crash ${pid}; disk ${pid} wipe; restart ${pid}`)
      await world.sleep(60_000)
      const expected = sample.needsReplica === true ? [] : CLIENTS
      expect(exits).toEqual(expected.map(() => 'GROUP_REPLACED'))
      working.clear()
      for (const pid of expected) world.restart(pid)
    })
  })
})
