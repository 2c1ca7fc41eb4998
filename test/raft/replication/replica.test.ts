/** What a replica answers to its callers, and how it ends. */
import {
  AsyncSubject,
  BehaviorSubject,
  NEVER,
  type Observable,
  concatMap,
  filter,
  firstValueFrom,
  lastValueFrom,
  of,
  toArray,
} from 'rxjs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { afterEach, describe, expect, it } from 'vitest'
import { type MemoryDisk, memoryStorage, newDisk } from './memory-storage.ts'
import { type Replica, backupReplica, openReplica, whileLeader } from '../../../src/raft.ts'
import { type ClusterNode, createNode } from '../../../src/index.ts'
import type { ReplicaStatus } from '../../../src/raft/consensus/raft/status.ts'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { allowWarnings } from '../../support/warnings.ts'

interface Count {
  value: number
}

const machine = {
  initial: (): Count => ({ value: 0 }),
  apply: (state: Count, by: number): number => {
    if (by < 0) throw new RangeError(`${by} is negative`)
    if (by === 0) throw Object.create(null)
    return (state.value += by)
  },
}

let count = 0
const nodes: ClusterNode[] = []
afterEach(() => Promise.all(nodes.splice(0).map((node) => node.close())))

/** Opens the first of `size` nodes. */
async function openNode(size = 1): Promise<ClusterNode> {
  const cluster = `replica-${++count}`
  const pids = Array.from({ length: size }, (_, index) => index + 1)
  const peers = pids.map((pid) => ({ pid, endpoint: `inproc://${cluster}-${pid}` }))
  const node = await createNode({ cluster, peers }, 1)
  nodes.push(node)
  return node
}

type Options = Partial<Parameters<typeof openReplica<Count, number, number>>[1]>

/** A group of one replica has a leader at once; one of two has none, since the other is missing. */
async function openOne(options: Options = {}): Promise<Replica<Count, number, number>> {
  const members = options.members ?? [1]
  const node = await openNode(members.length)
  const storage = memoryStorage(newDisk(7))
  const common = { group: 'count', members, storage, machine, electionTimeoutMs: 100 }
  return openReplica(node, { ...common, ...options })
}

const outcomeOf = (observable: Observable<unknown>): Promise<unknown> =>
  lastValueFrom(observable).then(
    (value) => value,
    (error: unknown) => error,
  )

describe('propose', () => {
  it('emits the command with its result, and joins later subscriptions', async () => {
    const replica = await openOne()
    const proposal = replica.propose(5)
    const [first, second] = await Promise.all([outcomeOf(proposal), outcomeOf(proposal)])
    expect(first).toMatchObject({ command: 5, result: 5 })
    expect(second).toBe(first)
    expect(await outcomeOf(proposal)).toBe(first)
    expect(await outcomeOf(replica.propose(5))).toMatchObject({ result: 10 })
  })

  it('errors with COMMAND_FAILED where the state machine throws, and goes on', async () => {
    const replica = await openOne()
    expect(await outcomeOf(replica.propose(-1))).toMatchObject({
      code: 'COMMAND_FAILED',
      message: 'the state machine of "count" threw: -1 is negative',
      cause: expect.any(RangeError),
    })
    expect(await outcomeOf(replica.propose(0))).toMatchObject({
      message: 'the state machine of "count" threw: a value that cannot be converted to a string',
    })
    expect(await outcomeOf(replica.propose(1))).toMatchObject({ result: 1 })
  })

  it('errors with OVERLOADED above maxPending, until a command is cancelled', async () => {
    const replica = await openOne({ members: [1, 2], maxPending: 2 })
    const first = replica.propose(1).subscribe()
    const second = outcomeOf(replica.propose(1))
    const third = replica.propose(1)
    expect(await outcomeOf(third)).toMatchObject({ code: 'OVERLOADED' })
    first.unsubscribe()
    const outcome = outcomeOf(third)
    await replica.close()
    expect([await outcome, await second]).toMatchObject([{ code: 'CLOSED' }, { code: 'CLOSED' }])
  })

  it.each([
    ['a function', () => 1, /command: .*function/],
    [
      'more than 1 MiB and a key',
      'x'.repeat(2 ** 20 + 9_000),
      /command: expected up to 1056768 bytes/,
    ],
  ])('errors with INVALID_ARGUMENT for %s', async (_, command, message) => {
    const replica = await openOne()
    const outcome = await outcomeOf(replica.propose(command as unknown as number))
    expect(outcome).toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringMatching(message),
    })
  })

  it('errors with PROPOSAL_UNKNOWN where the command was sent before the end', { tags: 'slow' }, async () => {
    const disk = newDisk(7)
    const replica = await openOne({ storage: memoryStorage(disk) })
    await outcomeOf(replica.propose(1))
    disk.isStalled = true
    const outcome = outcomeOf(replica.propose(1))
    // What is proposed in this task is sent in the next one.
    await setImmediate()
    await replica.close()
    expect(await outcome).toMatchObject({ code: 'PROPOSAL_UNKNOWN' })
  })
})

describe('read', () => {
  it('errors with what the function throws, in each mode, and the replica goes on', async () => {
    const replica = await openOne({ maxClockDrift: 0.01 })
    await outcomeOf(replica.propose(1))
    const error = new Error('no such key')
    const fail = (): never => {
      throw error
    }
    for (const mode of ['linearizable', 'lease', 'local'] as const) {
      expect(await outcomeOf(replica.read(fail, { mode }))).toBe(error)
      expect(await outcomeOf(replica.read(({ value }) => value, { mode }))).toBe(1)
    }
  })

  it('refuses a lease where the clocks have no bound', async () => {
    const replica = await openOne()
    expect(() => replica.read(() => 0, { mode: 'lease' })).toThrow(/maxClockDrift/)
  })

  it('waits for a leader, unless it is local, and ends with the replica', { tags: 'slow' }, async () => {
    const replica = await openOne({ members: [1, 2] })
    const outcome = outcomeOf(replica.read(() => 0))
    expect(await outcomeOf(replica.read(({ value }) => value, { mode: 'local' }))).toBe(0)
    await replica.close()
    expect(await outcome).toMatchObject({ code: 'CLOSED' })
    expect(await outcomeOf(replica.read(() => 0))).toMatchObject({ code: 'CLOSED' })
  })
})

describe('a replica', () => {
  it.each([
    ['none', [], /members: this node's pid, 1, is missing/],
    ['others only', [2, 3], /members: this node's pid, 1, is missing/],
    ['one twice', [1, 2, 2], /members: pid 2 is listed twice/],
    ['no pid', [1, -1], /members: expected pids, got -1/],
  ])('refuses members with %s, and writes nothing', async (_, members, message) => {
    const disk = newDisk(7)
    const node = await openNode()
    const options = { group: 'count', members, storage: memoryStorage(disk), machine }
    expect(() => openReplica(node, options)).toThrow(message)
    expect(disk.incarnations).toEqual([])
  })

  it('names the members that it awaits', async () => {
    const replica = await openOne({ members: [1, 2] })
    const isOpen = ({ awaited }: ReplicaStatus): boolean => awaited.length > 0
    const status = await firstValueFrom(replica.status.pipe(filter(isOpen)))
    expect(status).toMatchObject({ role: 'follower', leader: undefined, awaited: [2] })
  })

  it('has its state again after a restart, and applies nothing twice', async () => {
    const disk: MemoryDisk = newDisk(7)
    const first = await openOne({ storage: memoryStorage(disk) })
    await outcomeOf(first.propose(1))
    await outcomeOf(first.propose(10))
    await first.close()
    const second = await openOne({ storage: memoryStorage(disk) })
    expect(await outcomeOf(second.read(({ value }) => value))).toBe(11)
  })

  it('shares its node with other groups', async () => {
    const node = await openNode()
    const [ones, tens] = ['ones', 'tens'].map((group, index) => {
      const storage = memoryStorage(newDisk(index + 1))
      const options = { group, members: [1], storage, machine, electionTimeoutMs: 100 }
      return openReplica(node, options)
    })
    await Promise.all([ones?.propose(1), tens?.propose(10)].map((one) => outcomeOf(one ?? NEVER)))
    expect(await outcomeOf(ones?.read(({ value }) => value) ?? NEVER)).toBe(1)
    expect(await outcomeOf(tens?.read(({ value }) => value) ?? NEVER)).toBe(10)
  })

  it('ends with its storage: status and commands error, and the node stays open', async () => {
    allowWarnings(/ended: a sync failed/)
    const disk = newDisk(7)
    const replica = await openOne({ storage: memoryStorage(disk) })
    await outcomeOf(replica.propose(1))
    disk.isStalled = true
    const status = outcomeOf(replica.status)
    const command = outcomeOf(replica.propose(1))
    const read = outcomeOf(replica.read(({ value }) => value))
    await setImmediate()
    disk.fail()
    expect(await status).toMatchObject({ code: 'STORAGE_FAILED' })
    expect(await command).toMatchObject({
      code: 'PROPOSAL_UNKNOWN',
      cause: { code: 'STORAGE_FAILED' },
    })
    expect(await read).toBe(1)
    expect(await outcomeOf(replica.propose(1))).toMatchObject({ code: 'STORAGE_FAILED' })
    expect(nodes.at(-1)?.closed).toBeDefined()
    await replica.close()
  })

  it('closes with its node', async () => {
    const replica = await openOne()
    const applied = lastValueFrom(replica.applied.pipe(toArray()))
    await outcomeOf(replica.propose(1))
    await nodes.at(-1)?.close()
    expect(await applied).toMatchObject([{ command: 1, result: 1 }])
    expect(await outcomeOf(replica.propose(1))).toMatchObject({ code: 'CLOSED' })
  })
})

describe('a snapshot', () => {
  /** A state whose parts are saved one by one. */
  const entries = {
    initial: () => new Map<string, number>(),
    apply: (state: Map<string, number>, key: string) => {
      state.set(key, (state.get(key) ?? 0) + 1)
      return state.size
    },
    save: (state: Map<string, number>) => [...state],
    load: (state: Map<string, number>, part: unknown) => {
      state.set(...(part as [string, number]))
    },
  }

  it('takes the place of the commands in it', async () => {
    const disk = newDisk(7)
    const first = await openOne({ storage: memoryStorage(disk) })
    await outcomeOf(first.propose(1))
    const { index, bytes } = await firstValueFrom(first.snapshot())
    expect(bytes).toBe(disk.snapshot.length)
    expect(await firstValueFrom(first.snapshot())).toEqual({ index, bytes })
    await outcomeOf(first.propose(10))
    await first.close()
    const second = await openOne({ storage: memoryStorage(disk) })
    const applied = lastValueFrom(second.applied.pipe(toArray()))
    expect(await outcomeOf(second.read(({ value }) => value))).toBe(11)
    await second.close()
    expect(await applied).toMatchObject([{ command: 10 }])
  })

  type Accounts = Map<number, { balance: number }>
  /** A state of 10 MB, whose last part changes in place. */
  const accounts = {
    initial: () => new Map(Array.from({ length: 100 }, (_, id) => [id, { balance: 0, note: 'x'.repeat(100_000) }])),
    apply: (state: Accounts, by: number) => (state.get(99)!.balance += by),
    save: (state: Accounts) => [...state],
    load: (state: Accounts, [id, account]: [number, never]) => void state.set(id, account),
  } as never

  it('contains no later command of the block during which it is asked for', async () => {
    const disk = newDisk(7)
    const first = await openOne({ storage: memoryStorage(disk), machine: accounts })
    await first.propose(1)
    const snapshot = firstValueFrom(first.propose(10).pipe(concatMap(() => first.snapshot())))
    const [{ index }] = await Promise.all([firstValueFrom(first.propose(100)), snapshot])
    expect(await snapshot).toMatchObject({ index })
    await first.close()
    const second = await openOne({ storage: memoryStorage(disk), machine: accounts })
    expect(await second.propose(1_000)).toMatchObject({ result: 1_111 })
  })

  it('fails if the replica closes during the block in which it is asked for', async () => {
    const replica = await openOne()
    await replica.propose(1)
    const askAndClose = () => {
      const outcome = outcomeOf(replica.snapshot())
      void replica.close()
      return outcome
    }
    expect(await firstValueFrom(replica.propose(1).pipe(concatMap(askAndClose)))).toMatchObject({ code: 'CLOSED' })
  })

  it('is at the end of a block in a backup too', async () => {
    const replica = await openOne({ machine: accounts })
    await replica.propose(1)
    const backUp = () => backupReplica(replica, join(tempFolder(), 'backup'), { mode: 'local' })
    const backup = firstValueFrom(replica.propose(10).pipe(concatMap(backUp)))
    const { index } = await firstValueFrom(replica.propose(100))
    expect(await backup).toMatchObject({ index })
  })

  it('is taken for a backup that is asked for just before a close', async () => {
    const replica = await openOne()
    const { index } = await replica.propose(1)
    const [backup] = await Promise.all([backupReplica(replica, join(tempFolder(), 'backup')), replica.close()])
    expect(backup).toMatchObject({ index })
  })

  it('is not encoded for a backup that cannot open its file', async () => {
    let reads = 0
    const part = {
      get value() {
        return ++reads
      },
    }
    const replica = await openOne({ machine: { ...machine, save: () => [part], load() {} } })
    await replica.propose(1)
    await expect(backupReplica(replica, join(tempFolder(), 'missing', 'backup'))).rejects.toMatchObject({ code: 'STORAGE_FAILED' })
    await replica.propose(1)
    expect(reads).toBe(0)
  })

  it('contains no later command that has changed a saved value in place', async () => {
    const disk = newDisk(7)
    const storage = memoryStorage(disk)
    const isWritable = new AsyncSubject<void>()
    const writeSnapshot: typeof storage.writeSnapshot = (...args) => void isWritable.subscribe({ complete: () => storage.writeSnapshot(...args) })
    const first = await openOne({ storage: Object.assign({}, storage, { writeSnapshot }), machine: accounts })
    await first.propose(1)
    const snapshot = firstValueFrom(first.snapshot())
    // A command waits for the encoding, but not for the disk.
    await first.propose(10)
    isWritable.complete()
    await snapshot
    await first.close()
    const second = await openOne({ storage: memoryStorage(disk), machine: accounts })
    expect(await second.propose(100)).toMatchObject({ result: 111 })
  })

  it('has the state as it was, while later commands change it', async () => {
    const node = await openNode()
    const disk = newDisk(7)
    const options = { group: 'g', members: [1], machine: entries, electionTimeoutMs: 100 }
    const replica = openReplica(node, { ...options, storage: memoryStorage(disk) })
    await outcomeOf(replica.propose('a'))
    const snapshot = firstValueFrom(replica.snapshot())
    const later = outcomeOf(replica.propose('b'))
    const { index } = await snapshot
    expect(await later).toMatchObject({ command: 'b', result: 2 })
    await replica.close()
    // Without the log behind it.
    const last = disk.writes.findIndex(({ blocks }) => blocks.some(({ first }) => first > index))
    disk.writes.length = last
    const again = openReplica(node, { ...options, storage: memoryStorage(disk) })
    expect(await outcomeOf(again.read((state) => [...state]))).toEqual([['a', 1]])
  })

  it('is taken by itself once the log has grown', async () => {
    const disk = newDisk(7)
    const replica = await openOne({ storage: memoryStorage(disk), snapshotBytes: 200 })
    for (let count = 0; count < 20; count++) await outcomeOf(replica.propose(1))
    expect(disk.snapshot.length).toBeGreaterThan(0)
  })

  it('of a state that cannot be encoded fails, and the replica goes on', async () => {
    const node = await openNode()
    class Count {
      value = 0
    }
    const replica = openReplica(node, {
      group: 'g',
      members: [1],
      machine: { ...machine, initial: () => new Count() },
      storage: memoryStorage(newDisk(7)),
      electionTimeoutMs: 100,
    })
    const event = firstValueFrom(replica.events)
    await outcomeOf(replica.propose(1))
    const error = await outcomeOf(replica.snapshot())
    expect(error).toMatchObject({
      code: 'SNAPSHOT_FAILED',
      message: expect.stringMatching(/Count/),
    })
    expect(await event).toEqual({ type: 'snapshot-failed', error })
    expect(await outcomeOf(replica.propose(1))).toMatchObject({ result: 2 })
  })

  it('needs both save and load, or none of them', async () => {
    const node = await openNode()
    const { save, ...half } = entries
    const options = { group: 'g', members: [1], storage: memoryStorage(newDisk(7)), machine: half }
    expect(save).toBeDefined()
    expect(() => openReplica(node, options)).toThrow(/machine: expected both save and load/)
  })
})

describe('whileLeader', () => {
  const LEADER: ReplicaStatus = {
    role: 'leader',
    term: 1,
    leader: 1,
    isRecovering: false,
    isExcluded: false,
    awaited: [],
    voters: [1],
    learners: [],
  }

  it('subscribes while the replica leads, once per term', () => {
    const status = new BehaviorSubject<ReplicaStatus>({ ...LEADER, role: 'follower' })
    const subscribed: number[] = []
    let index = 100
    const read = (look: (state: unknown, index: number) => unknown) => of(look({}, ++index))
    const replica = { status, read } as Parameters<typeof whileLeader>[0]
    const subscription = whileLeader(replica, ({ term, token }) => {
      subscribed.push(term, token)
      return NEVER
    }).subscribe()
    expect(subscribed).toEqual([])
    status.next(LEADER)
    status.next({ ...LEADER, awaited: [2] })
    expect(subscribed).toEqual([1, 101])
    status.next({ ...LEADER, role: 'follower', term: 2 })
    status.next({ ...LEADER, term: 3 })
    expect(subscribed).toEqual([1, 101, 3, 102])
    subscription.unsubscribe()
    expect(status.observed).toBe(false)
  })

  it('gives a larger token after each restart', async () => {
    const disk = newDisk(7)
    const tokens: number[] = []
    for (let start = 0; start < 3; start++) {
      const replica = await openOne({ storage: memoryStorage(disk) })
      tokens.push(await firstValueFrom(whileLeader(replica, ({ token }) => of(token))))
      await replica.close()
    }
    expect(tokens).toEqual(tokens.toSorted((a, b) => a - b))
    expect(new Set(tokens).size).toBe(3)
  })
})
