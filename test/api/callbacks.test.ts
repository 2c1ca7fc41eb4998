/** A callback in the wrong form is refused or causes one warning, and one in a right form causes none. */
import { NEVER, type Observable, firstValueFrom as first, of, retry } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { type ClusterNode, durableState, onOneNode } from '../../src/index.ts'
import { fileStorage, openReplica, whileLeader } from '../../src/raft.ts'
import { COUNTER, collectWarnings, nextTurn, openNodes, opened, replicaOn, storeOn } from './kit.ts'

// oxlint-disable-next-line typescript/no-explicit-any -- these callbacks break their types on purpose
type Loose = (...args: any[]) => any

async function warningsOfMachine(initial: Loose, apply: Loose, commands: unknown[] = [1, 2, 3]) {
  const [node] = await openNodes(1)
  const warnings = collectWarnings()
  const replica = replicaOn(node, { initial, apply })
  await Promise.all(commands.map((command) => first(replica.propose(command))))
  return warnings
}

describe('an apply', () => {
  it.each<[string, Loose, Loose, unknown[]?]>([
    [
      'an object',
      () => ({ total: 0, owner: null }),
      (state, by) => ({ total: state.total + by, owner: 'a' }),
    ],
    [
      'a nested object',
      () => ({ a: { list: [] } }),
      (state, item) => ({ a: { list: [...state.a.list, item] } }),
    ],
    ['a longer array', () => [], (list, item) => [...list, item]],
    ['a larger Map', () => new Map(), (map, { key }) => new Map(map).set(key, 1), [{ key: 'a' }]],
    ['a larger Set', () => new Set(), (set, item) => new Set([...set, item])],
    ['a larger record', () => ({}), (all, { key }) => ({ ...all, [key]: 1 }), [{ key: 'a' }]],
    ['a large array', () => Array(100_000).fill(0), (list, at) => list.with(at, 1)],
  ])(
    'that returns %s as a reducer does causes one warning',
    async (_, initial, apply, commands) => {
      expect(await warningsOfMachine(initial, apply, commands)).toEqual([
        expect.stringContaining('change the state in place'),
      ])
    },
  )

  it.each<[string, Loose, Loose]>([
    ['the state', COUNTER.initial, (state, by) => ((state.total += by), state)],
    ['a copy', COUNTER.initial, (state) => ({ ...state })],
    ['the former state', () => ({ a: { n: 0 } }), (state) => ({ a: { n: state.a.n++ } })],
    [
      'the former bytes',
      () => ({ a: new Uint8Array(1) }),
      (state) => ({ a: Uint8Array.of(state.a[0]++) }),
    ],
    ['a summary', () => ({ users: new Map() }), (state) => ({ users: state.users.size })],
    ['a verdict on an empty record', () => ({}), () => ({ found: false })],
    ['a verdict on an empty array', () => [], (_, id) => [false, id]],
    ['a selection', () => [1, 2, 3], (list, min) => list.filter((one: number) => one > min)],
    ['a value without a state', () => null, (_, command) => command],
    [
      'a value beside a getter that throws',
      () => ({
        get broken() {
          throw new Error('no')
        },
      }),
      () => ({ broken: 1 }),
    ],
  ])('that returns %s causes none', async (_, initial, apply) => {
    expect(await warningsOfMachine(initial, apply)).toEqual([])
  })

  it('is checked for its first 100 commands only', async () => {
    const commandsAfter = (count: number) => [...Array(count).fill(0), 1]
    expect(
      await warningsOfMachine(
        COUNTER.initial,
        ({ total }, by) => ({ total: total + by }),
        commandsAfter(99),
      ),
    ).toHaveLength(1)
    expect(
      await warningsOfMachine(
        COUNTER.initial,
        ({ total }, by) => ({ total: total + by }),
        commandsAfter(100),
      ),
    ).toEqual([])
  })

  it('warns once for all replicas of a group in a process', async () => {
    const nodes = await openNodes(3)
    const warnings = collectWarnings()
    const machine = { initial: () => ({ total: 0 }), apply: ({ total }: { total: number }, by: number) => ({ total: total + by }) }
    const replicas = nodes.map((node) =>
      openReplica(node, {
        group: 'g',
        members: [1, 2, 3],
        electionTimeoutMs: 200,
        storage: fileStorage(tempFolder()),
        machine,
      }),
    )
    await Promise.all(replicas.map((replica) => first(replica.propose(1))))
    expect(warnings).toHaveLength(1)
  })
})

describe('openReplica', () => {
  const right: Record<string, Loose> = {
    initial: () => ({}),
    apply: () => 0,
    save: () => [1, 2],
    load: () => {},
    migrate: () => {},
    hash: () => 1,
  }
  const machineWith = (fields: object) => ({ ...right, ...fields }) as unknown as typeof COUNTER

  it.each<[string, object]>([
    ...Object.keys(right).map((name): [string, object] => [`machine.${name}: is an async function`, { [name]: async () => ({}) }]),
    ['machine.save: is an async function', { async *save() {} }],
    ['make it synchronous', { initial: () => Promise.resolve({}) }],
    ...[0, '', false, 0n].map((state): [string, object] => ['change the state in place', { initial: () => state }]),
    ...[0, 1.5, '2', NaN, null].map((version): [string, object] => ['machine.version: expected an integer', { version }]),
  ])('refuses a machine with "%s" (%#), and opens nothing', async (problem, fields) => {
    const [node] = await openNodes(1)
    expect(() => replicaOn(node, machineWith(fields))).toThrow(
      expect.objectContaining({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(problem) }),
    )
    expect(() => replicaOn(node, COUNTER)).not.toThrow()
  })

  it('warns once of a load that returns a promise', { tags: 'slow' }, async () => {
    const [node] = await openNodes(1)
    const warnings = collectWarnings()
    const machine = machineWith({ load: () => Promise.resolve() })
    const folder = tempFolder()
    for (let start = 0; start < 2; start++) {
      const replica = openReplica(node, {
        group: 'g',
        members: [1],
        electionTimeoutMs: 50,
        storage: fileStorage(folder),
        machine,
      })
      await first(replica.propose(1))
      await first(replica.snapshot())
      await replica.close()
    }
    expect(warnings).toEqual([expect.stringContaining('whose load returns a promise')])
  })
})

describe.each<[string, (node: ClusterNode) => (job: Loose) => Observable<unknown>]>([
  ['onOneNode', (node) => (job) => onOneNode(node, 'job', job)],
  [
    'singleton',
    (node, store = storeOn(node)) =>
      (job) =>
        store.singleton('job', job),
  ],
  [
    'whileLeader',
    (node, replica = replicaOn(node, COUNTER)) =>
      (job) =>
        whileLeader(replica, job),
  ],
])('a job of %s', (_, runnerOn) => {
  async function warningsOfJob(jobOn: (node: ClusterNode) => Loose | Promise<Loose>) {
    const [node] = await openNodes(1)
    const warnings = collectWarnings()
    const [run, job] = [runnerOn(node), await jobOn(node)]
    for (let round = 0; round < 2; round++) await first(run(job))
    await nextTurn()
    return warnings
  }

  it.each<[string, (node: ClusterNode) => unknown]>([
    ['an Observable', () => NEVER],
    ['an Observable', (node) => node.ready().pipe(retry(1))],
    ['a Subscription', () => NEVER.subscribe()],
    ['a Subscription or a timer', () => setTimeout(() => {}, 1)],
  ])('that resolves with %s causes one warning', async (what, result) => {
    expect(await warningsOfJob((node) => async () => result(node))).toEqual([
      expect.stringContaining(`resolved with ${what}`),
    ])
  })

  it('causes none with a value, a durable change, or an Observable that emits Observables', async () => {
    const saving = async (node: ClusterNode) => {
      const state = await opened(durableState(node, tempFolder(), 0))
      return async () => state.save(1)
    }
    for (const jobOn of [() => async () => ({ done: true }), saving, () => () => of(NEVER)])
      expect(await warningsOfJob(jobOn)).toEqual([])
  })
})
