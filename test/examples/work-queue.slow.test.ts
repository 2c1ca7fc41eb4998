/** The recipe for a durable work queue, on three members of a store and two instances. */
// @module-tag simulation
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { worker, workQueue } from '../../examples/jobs/work-queue.ts'
import { type ClusterNode, defineRequest, handle } from '../../src/index.ts'
import { type Store, connectStore, openStore } from '../../src/raft.ts'
import { type AsyncWorld, simStorage, simulateAsync } from '../../src/testing.ts'
import { collectWarnings } from '../api/kit.ts'
import { upTo } from '../services/flow/cluster.ts'

/** A request that waits for a worker is not withdrawn before this time. */
const TIMEOUT_MS = 60_000
const GROUP = { group: 'store', members: [1, 2, 3] }
const isAny = (value: unknown): value is { task: unknown } => value !== undefined
/** The request of a worker of a newer release. */
const AnyTask = defineRequest({ name: 'run-task', request: isAny, reply: isAny })

interface Queue {
  readonly world: AsyncWorld
  /** The id of each attempt that has started, and of each that has finished. */
  readonly started: string[]
  readonly done: string[]
  /** Adds tasks at member 1. A task with the text `poison` fails. */
  add(ids: readonly string[], text?: string): Promise<unknown>
  keys(prefix: string): Promise<string[]>
  store(): Store
}

/** Members 2 and 3 offer to dispatch, and nodes 4 and 5 are the workers. */
async function withQueue(body: (queue: Queue) => Promise<void>, maxStoreBytes?: number): Promise<void> {
  collectWarnings()
  const [started, done]: [string[], string[]] = [[], []]
  const stores = new Map<number, Store>()
  async function protocol(node: ClusterNode, local: Parameters<typeof simStorage>[0]) {
    const isMember = GROUP.members.includes(node.pid)
    const store = isMember ? openStore(node, { ...GROUP, storage: simStorage(local), maxStoreBytes }) : connectStore(node, GROUP)
    stores.set(node.pid, store)
    if (node.pid === 2 || node.pid === 3) workQueue(node, store).dispatcher.subscribe()
    if (isMember) return
    worker(node, async ({ text }, { id, signal }) => {
      started.push(id)
      await sleep(500, undefined, { signal })
      if (text === 'poison') throw Object.assign(new Error('no such address'), { code: 'BOUNCED' })
      if (text === 'verbose') throw Object.assign(new Error(`${id}${'😀'.repeat(600)}`), { code: 'BOUNCED' })
      done.push(id)
    }).subscribe()
  }
  await simulateAsync({ peers: 5, connected: true, protocol }, async (world) => {
    // Let the protocols start.
    await world.sleep(1)
    const store = () => stores.get(1)!
    await body({
      world,
      started,
      done,
      store,
      add: (ids, text = 'hello') =>
        world.as(1, (node) => {
          const { add } = workQueue(node, store())
          return Promise.all(ids.map((id) => add(id, { to: 'ann', text })))
        }),
      keys: (prefix) => world.as(1, async () => (await store().list(prefix)).map(({ key }) => key)),
    })
  })
}

const IDS = upTo(100).map(String).toSorted()

it('runs each task once without a fault, also if it was added twice', () =>
  withQueue(async ({ world, add, done, keys }) => {
    expect(await add([...IDS, ...IDS])).toEqual([...IDS.map(() => true), ...IDS.map(() => false)])
    await world.sleep(10_000)
    expect([done.toSorted(), await keys('')]).toEqual([IDS, []])
  }))

it('takes an id again once its task is done', () =>
  withQueue(async ({ world, add, done }) => {
    for (const _ of upTo(2)) {
      expect(await add(['a'])).toEqual([true])
      await world.sleep(2_000)
    }
    expect(done).toEqual(['a', 'a'])
  }))

it('keeps the tasks while no worker runs, without using up their attempts', () =>
  withQueue(async ({ world, add, done, keys }) => {
    world.inject('crash 4; crash 5')
    await world.sleep(6_000)
    await add(IDS)
    await world.sleep(600_000)
    expect(await keys('tasks/')).toHaveLength(IDS.length)
    world.restart(4)
    await world.sleep(30_000)
    expect([done.toSorted(), await keys('')]).toEqual([IDS, []])
  }))

it.each([
  ['a worker crashes', 'crash 4', 'restart 4'],
  ['the dispatcher crashes', 'crash 2; crash 3', 'restart 2; restart 3'],
  ['the dispatcher stalls', 'pause 2; pause 3', 'resume 2; resume 3'],
  ['the workers are cut off', 'partition 1,2,3|4,5', 'heal'],
  ['all lose power', [1, 2, 3, 4, 5].map((pid) => `power-off ${pid}`).join('; '), [1, 2, 3, 4, 5].map((pid) => `restart ${pid}`).join('; ')],
])('loses no task if %s', (_, fault, end) =>
  withQueue(async ({ world, add, done, keys }) => {
    await add(IDS)
    await world.sleep(1_200)
    expect(done.length).toBeGreaterThan(0)
    expect(done.length).toBeLessThan(IDS.length)
    world.inject(fault)
    await world.sleep(30_000)
    world.inject(end)
    await world.sleep(90_000)
    expect([[...new Set(done)].toSorted(), await keys('')]).toEqual([IDS, []])
  }))

it('sets a task aside after five attempts, and runs the others meanwhile', () =>
  withQueue(async ({ world, add, started, done, keys, store }) => {
    await add(['bad'], 'poison')
    await add(IDS)
    await world.sleep(30_000)
    expect(started.filter((id) => id === 'bad')).toHaveLength(5)
    expect([done.toSorted(), await keys('')]).toEqual([IDS, [expect.stringMatching(/^tasks\/failed\/bad\/\d+$/)]])
    const [failure] = await world.as(1, async () => store().list('tasks/failed/'))
    expect(failure?.value).toEqual({ task: { to: 'ann', text: 'poison' }, error: expect.stringContaining('no such address') })
  }))

it('keeps the record of each failure if an id is used again', () =>
  withQueue(async ({ world, add, keys }) => {
    for (const _ of upTo(2)) {
      await add(['bad'], 'poison')
      await world.sleep(30_000)
    }
    expect(await keys('tasks/failed/')).toHaveLength(2)
  }))

it('does not run a task that was deleted while it waited', () =>
  withQueue(async ({ world, add, started, store }) => {
    await add(IDS)
    await world.sleep(1_200)
    expect(started).not.toEqual([])
    await world.as(1, async () => store().delete(`tasks/waiting/${IDS.at(-1)}`))
    await world.sleep(10_000)
    expect(started.toSorted()).toEqual(IDS.slice(0, -1))
  }))

it('does not run a task that was deleted long before a worker starts', () =>
  withQueue(async ({ world, add, started, store }) => {
    world.inject('crash 4; crash 5')
    await world.sleep(6_000)
    await add(['a'])
    await world.sleep(5_000)
    await world.as(1, async () => store().delete('tasks/waiting/a'))
    await world.sleep(TIMEOUT_MS)
    world.restart(4)
    await world.sleep(120_000)
    expect(started).toEqual([])
  }))

it('keeps a failed task without running it again if the store has no room for its record', () => {
  const logged = vi.spyOn(console, 'error').mockImplementation(() => {})
  onTestFinished(() => logged.mockRestore())
  return withQueue(async ({ world, add, started, keys }) => {
    await add(['bad'], 'poison')
    await world.sleep(300_000)
    expect([started.length, await keys('')]).toEqual([5, ['tasks/waiting/bad']])
    expect(logged).toHaveBeenCalledOnce()
  }, 100)
})

it.each([
  ['id', 'x'.repeat(1_010), 'poison'],
  ['text', 'bad', 'x'.repeat(2 ** 20 - 100)],
])('refuses a task whose %s leaves no room for the record of a failure', (_, id, text) =>
  withQueue(async ({ add, keys }) => {
    await expect(add([id], text)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect(await keys('')).toEqual([])
  }))

it('records a failure whose long message it must cut within a character', () =>
  withQueue(async ({ world, add, keys }) => {
    // The messages begin with the ids, so one of the two is cut between a pair of surrogates.
    await add(['a', 'bb'], 'verbose')
    await world.sleep(120_000)
    expect([await keys('tasks/waiting/'), await keys('tasks/failed/')]).toEqual([[], [expect.any(String), expect.any(String)]])
  }))

it('passes on the fields of a newer release, also to the record of a failure', () =>
  withQueue(async ({ world, store }) => {
    const task = { to: 'ann', text: 'poison', cc: 'bob' }
    const sent = new Set<unknown>()
    world.as(1, (node) => handle(node, AnyTask, ({ msg }) => Promise.reject(void sent.add(JSON.stringify(msg.task))), { offer: true, failed() {} }).subscribe())
    world.inject('crash 4')
    world.inject('crash 5')
    await world.as(1, async () => await store().put('tasks/waiting/1', task))
    await world.sleep(60_000)
    expect([...sent]).toEqual([JSON.stringify(task)])
    expect(await world.as(1, async () => await store().list('tasks/failed/'))).toMatchObject([{ value: { task } }])
  }))
