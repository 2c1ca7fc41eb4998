/** Runs a plan against a store and a plain map, and throws if they differ. */
import { type FolderImage, copyFolder, folderBytes, restartOn } from '../../../scenarios/folders.ts'
import { replicaReports } from '../../../../src/raft/replication/admin/node-replicas.ts'
import assert from 'node:assert/strict'
import { NEVER, defer, finalize, forkJoin, map, mergeMap, range, startWith, toArray } from 'rxjs'
import { CLIENTS, type Seen, type SimulatedGroup, withGroup } from '../simulated-group.ts'
import type { Lease, StoreChange, StoreEntry, TransactionWrite } from '../../../../src/raft.ts'
import type { Plan, Step } from './plan.ts'
import type { StoreState } from '../../../../src/raft/store/state/store-state.ts'

type Entry = { key: string; value: unknown; created: number; revision: number; lease: unknown }

const entryOf = ({ key, value, created, revision, lease }: StoreEntry): Entry => {
  return { key, value, created, revision, lease }
}
const changeOf = (change: StoreChange) => `${change.revision} ${change.type} ${change.key}`

/** The store as its documentation describes it. */
class Model {
  revision = 0
  readonly entries = new Map<string, Entry>()
  readonly changes: { key: string; text: string }[] = []

  write(write: TransactionWrite) {
    if ('delete' in write) {
      const key = write.delete
      if (this.entries.delete(key))
        this.changes.push({ key, text: `${++this.revision} delete ${key}` })
      return
    }
    const { put: key, value, lease } = write
    const revision = ++this.revision
    const created = this.entries.get(key)?.created ?? revision
    this.entries.set(key, { key, value, created, revision, lease: lease?.lease })
    this.changes.push({ key, text: `${revision} put ${key}` })
  }

  endLease({ lease }: Lease) {
    for (const entry of this.list('')) if (entry.lease === lease) this.write({ delete: entry.key })
  }

  list(prefix: string) {
    const found = [...this.entries.values()].filter(({ key }) => key.startsWith(prefix))
    return found.sort((a, b) => (a.key < b.key ? -1 : 1))
  }
}

/** Edits everything that can be reached from a result. */
function scribble(value: unknown) {
  if (value instanceof Uint8Array) value.fill(1)
  else if (value instanceof Date) value.setTime(1)
  else if (typeof value === 'object' && value !== null) {
    Object.values(value).forEach(scribble)
    Object.assign(value, { 0: 'scribbled' })
  }
}

class Run {
  readonly model = new Model()
  watches: { pid: number; isCurrent(): boolean; check(): void }[] = []
  leases: { pid: number; held: Seen<Lease> }[] = []
  wasSmall = false
  readonly group: SimulatedGroup
  readonly plan: Plan

  constructor(group: SimulatedGroup, plan: Plan) {
    this.group = group
    this.plan = plan
  }

  pid(at: number, pids = [...this.group.members, ...CLIENTS]) {
    return pids[at % pids.length]!
  }

  put(pid: number, put: string, value: unknown, lease?: Lease) {
    const { revision } = this.group.call(pid, (store) => store.put(put, value, { lease }))
    this.model.write({ put, value, lease })
    assert.equal(revision, this.model.revision, 'the revision of a put')
  }

  transact({ at, key, holds, writes }: Step<'transact'>) {
    const ifRevision = (this.model.entries.get(key)?.revision ?? 0) + (holds ? 0 : 1)
    const transaction = { if: [{ key, ifRevision }], then: writes, else: writes.slice(2) }
    const result = this.group.call(this.pid(at), (store) => store.transact(transaction))
    for (const write of holds ? writes : transaction.else) this.model.write(write)
    assert.deepEqual(result, { isDone: holds, revision: this.model.revision })
  }

  cas({ at, other, key, value }: Step<'cas'>) {
    const ifRevision = this.model.entries.get(key)?.revision ?? 0
    const rivals = [at, other].map((one) =>
      this.group.record(this.pid(one), (store) => store.cas(key, { ifRevision }, value)),
    )
    assert.equal(rivals.filter((seen) => this.group.first(seen).isDone).length, 1)
    this.model.write({ put: key, value })
  }

  delete({ at, key }: Step<'delete'>) {
    this.group.call(this.pid(at), (store) => store.delete(key))
    this.model.write({ delete: key })
  }

  burst({ at, prefix, value, count }: Omit<Step<'burst'>, 'type' | 'other'>) {
    const written = this.group.call(this.pid(at), (store) => {
      const put = (key: string) => store.put(key, value).pipe(map((one) => ({ key, ...one })))
      const width = this.plan.store.maxPending
      return range(0, count).pipe(
        mergeMap((n) => put(`${prefix}${n}`), width),
        toArray(),
      )
    })
    for (const { key, revision } of written.sort((a, b) => a.revision - b.revision)) {
      this.model.write({ put: key, value })
      assert.equal(revision, this.model.revision, 'the revision of a put')
    }
  }

  update({ at, count }: Step<'update'>) {
    const add = (value: unknown) => Number(value ?? 0) + 1
    const rivals = Array.from({ length: count }, (_, n) =>
      this.group.record(this.pid(at + n), (store) => store.view('sum/').update('n', add)),
    )
    for (const seen of rivals) {
      this.group.first(seen)
      this.model.write({ put: 'sum/n', value: add(this.model.entries.get('sum/n')?.value) })
    }
  }

  /** A burst over a slow network. */
  slow({ at: any, other }: Step<'slow'>) {
    const at = other % 2 === 0 ? any : this.group.members.indexOf(this.group.leader)
    this.group.world.inject('delay 100ms')
    this.burst({ at, prefix: 'b/', value: 1, count: 4 * this.plan.store.maxPending })
    this.group.world.heal()
    this.group.world.run(300)
  }

  read({ at, prefix, first, limit }: Omit<Step<'read'>, 'type' | 'other'>) {
    const all = this.model.list(prefix)
    const [listed, part, ...got] = this.group.call(this.pid(at), (store) => {
      const gets = all.map(({ key }) => store.get(key).pipe(map((entry) => [entry!])))
      return forkJoin([store.list(prefix), store.list(prefix, { first, limit }), ...gets])
    })
    assert.deepEqual(listed.map(entryOf), all)
    assert.deepEqual(part.map(entryOf), all.filter(({ key }) => key >= first).slice(0, limit))
    assert.deepEqual(got.flat().map(entryOf), all)
    scribble(listed)
  }

  watch({ at, prefix }: Step<'watch'>) {
    const pid = this.pid(at)
    const from = this.model.changes.length
    const changes = this.group.record(pid, (store) => store.watch(prefix))
    const maps = this.group.record(pid, (store) => store.watchMap(prefix))
    this.put(pid, `${prefix}next`, 1)
    const expected = () =>
      this.model.changes.slice(from).filter(({ key }) => key.startsWith(prefix))
    this.watches.push({
      pid,
      isCurrent: () => changes.hasEnded || changes.values.length >= expected().length,
      check: () => {
        assert.ifError(changes.error ?? maps.error)
        assert.deepEqual(
          changes.values.map(changeOf),
          expected().map(({ text }) => text),
        )
        const pairs = this.model.list(prefix).map(({ key, value }) => [key, value])
        assert.deepEqual([...maps.values.at(-1)!], pairs)
        scribble(changes.values.at(-1))
      },
    })
  }

  lease({ at, keys, value }: Step<'lease'>) {
    const pid = this.pid(at)
    const held = this.group.record(pid, (store) => store.lease(60_000))
    const lease = this.group.first(held)
    for (const key of keys) this.put(pid, key, value, lease)
    this.leases.push({ pid, held })
  }

  release() {
    const { pid, held } = this.leases.shift() ?? {}
    if (held === undefined) return
    assert.ifError(held.error)
    held.stop()
    this.model.endLease(held.values[0]!)
    this.group.world.run(3_500)
    this.put(pid!, 'released', 1)
  }

  lock({ at, other }: Step<'lock'>) {
    let running = 0
    const job = ({ token }: { token: number }) =>
      defer(() =>
        NEVER.pipe(
          startWith({ token, running: ++running }),
          finalize(() => running--),
        ),
      )
    const one = this.group.record(this.pid(at), (store) => store.singleton('job', job, LONG))
    assert.deepEqual(this.group.first(one), { token: ++this.model.revision, running: 1 })
    const next = this.group.record(this.pid(other), (store) => store.withLock('job', job, LONG))
    this.group.world.run(3_500)
    one.stop()
    assert.deepEqual(this.group.first(next), { token: ++this.model.revision, running: 1 })
    next.stop()
    this.model.revision++
    this.group.world.run(500)
  }

  /** Forgets what a handle holds, before it goes away. */
  leave(pid: number) {
    while (this.leases.some((one) => one.pid === pid)) this.release()
    this.watches = this.watches.filter((one) => one.pid !== pid)
  }

  reopen({ at, snapshot, crash }: Omit<Step<'reopen'>, 'type' | 'other'>) {
    const { group } = this
    const pid = this.pid(at)
    this.leave(pid)
    if (snapshot && !CLIENTS.includes(pid)) group.call(pid, (store) => store.replica.snapshot())
    if (crash) group.world.inject(`crash ${pid}; restart ${pid}`)
    else group.close(pid)
    group.world.run(1_500)
    group.open(pid)
    group.call(pid, (store) => store.get('none'))
  }

  /** One member loses the others, but not its clients. */
  partition({ at, key, value }: Step<'partition'>) {
    const { group } = this
    const pid = this.pid(at, group.members)
    const others = group.members.filter((one) => one !== pid)
    for (const other of others) group.world.inject(`cut ${pid}-${other}`)
    this.put(others[0]!, key, value)
    const live = this.watches.filter((one) => one.pid !== pid)
    group.until(
      'watches to leave a cut-off member',
      () => live.every((one) => one.isCurrent()),
      5_000,
    )
    group.world.heal()
    group.call(pid, (store) => store.get('none'))
  }

  replace({ at }: Step<'replace'>) {
    const { group } = this
    if (group.members.includes(4)) return
    const pid = this.pid(at, group.members)
    this.leave(pid)
    group.open(4, [...group.members, 4])
    group.members = [...group.members.filter((one) => one !== pid), 4]
    const add = [group.world.node(pid).peers.value.get(4)!]
    group.call(group.members[0]!, (store) => store.replica.change({ add, remove: [pid] }))
  }

  /** The spare node comes with the folder of a trial group, and then a member does. */
  foreign({ at, isLong }: Step<'foreign'>) {
    const { group } = this
    const folders = TRIAL_FOLDERS[isLong ? 'long' : 'short']
    if (!group.members.includes(4)) {
      restartOn(group.world, 4, folders.get(4))
      group.open(4, [...group.members, 4])
      const add = [group.world.node(1).peers.value.get(4)!]
      assert.throws(
        () => group.call(this.pid(at, group.members), (s) => s.replica.change({ add })),
        {
          code: 'CHANGE_FAILED',
          message: /folder from a different group/,
        },
      )
      group.stores.delete(4)
      restartOn(group.world, 4)
    }
    const pid = this.pid(at, group.members)
    this.leave(pid)
    group.world.run(100)
    const own = copyFolder(group.world, pid)
    this.restartOn(pid, folders.get(pid))
    this.put(5, 'beside', 1)
    group.until('a refusal', () => this.reportOf(pid).state === 'foreign')
    this.restartOn(pid, own)
    group.call(pid, (store) => store.get('none'))
  }

  /** A member comes back with an old copy of its folder, and is replaced. */
  outdated({ at, key, value }: Step<'outdated'>) {
    const { group } = this
    const pid = this.pid(at, group.members)
    this.leave(pid)
    const old = copyFolder(group.world, pid)
    this.reopen({ at: group.members.indexOf(pid), snapshot: false, crash: true })
    this.put(pid, key, value)
    group.world.run(500)
    this.restartOn(pid, old)
    group.until('an exclusion', () => this.reportOf(pid).state === 'excluded')
    this.restartOn(pid)
    const other = group.members.find((one) => one !== pid)!
    group.call(other, (store) => store.replica.change({ replace: [pid] }))
  }

  mistype({ at, wrong }: Step<'mistype'>) {
    const add = [{ pid: wrong as number, endpoint: 'tcp://node-2:7000' }]
    const pid = this.pid(at, this.group.members)
    assert.throws(() => this.group.call(pid, (store) => store.replica.change({ add })), {
      code: 'CHANGE_INVALID',
    })
    this.put(pid, 'mistyped', 1)
  }

  /** Writes more than the disks have room for. The history is part of a snapshot: it must not grow. */
  small({ at, isEveryDisk }: Step<'small'>) {
    const { group } = this
    const pids = isEveryDisk ? group.members : [this.pid(at, group.members)]
    const { bytes } = group.call(pids[0]!, (store) => store.replica.snapshot())
    this.wasSmall = true
    const roomBytes = 3 * bytes + 100_000
    for (const pid of pids) {
      group.world.inject(`disk ${pid} size ${folderBytes(group.world, pid) + roomBytes}`)
    }
    const never = { if: [{ key: 'none', ifRevision: 1 }], then: [{ put: 'none', value: PADDING }] }
    for (let written = 0; written < 2 * roomBytes + 400_000; written += PADDING.length) {
      group.call(pids[0]!, (store) => store.transact(never))
    }
    group.world.heal()
  }

  restartOn(pid: number, folder?: FolderImage) {
    restartOn(this.group.world, pid, folder)
    this.group.open(pid)
  }

  reportOf(pid: number) {
    return replicaReports(this.group.world.node(pid))[0]!
  }

  /** The application's envelopes share the nodes, and arrive once. */
  chat({ at, other }: Step) {
    const { world } = this.group
    const [from, to] = [this.pid(at), this.pid(other)]
    if (from === to) return
    const inbox = this.group.record(to, () => world.node(to).inbox)
    world.as(from, (node) => node.outbox.next({ pid: to, msg: 'hello' }))
    this.group.until('an envelope', () => inbox.values.some(({ msg }) => msg === 'hello'))
    inbox.stop()
  }

  /** All changes. A snapshot that was taken on a small disk has only the latest ones. */
  history(pid: number) {
    const watch = (from: number) => {
      const seen = this.group.record(pid, (store) => store.watch('', { from }))
      this.group.world.run(1_000)
      return seen
    }
    let expected = this.model.changes.map(({ text }) => text)
    let seen = watch(1)
    if (seen.error?.code === 'REVISION_COMPACTED' && this.wasSmall) {
      assert.deepEqual(seen.values, [])
      expected = expected.slice(-LEAN_CHANGES)
      seen = watch(Number.parseInt(expected[0]!))
    }
    assert.ifError(seen.error)
    assert.deepEqual(seen.values.map(changeOf), expected)
    return seen.values
  }

  finish() {
    const { group, model } = this
    while (this.leases.length > 0) this.release()
    for (let at = 0; at < 5; at++) this.read({ at, prefix: '', first: '', limit: 1 })
    const lease = group.first(group.record(6, (store) => store.lease(4_000)))
    this.put(6, 'orphan', 1, lease)
    this.leave(6)
    group.world.crash(6)
    group.world.run(6_000)
    assert.ok(!group.call(group.leader, (store) => store.get('orphan')), 'a lease has not expired')
    model.endLease(lease)
    const histories = group.members.map((pid) => this.history(pid))
    const longest = histories.reduce((a, b) => (a.length >= b.length ? a : b))
    for (const values of histories) {
      assert.deepEqual(values, longest.slice(-values.length), 'the histories of replicas differ')
    }
    for (const watch of this.watches) watch.check()
    const states = group.members.map((pid) => {
      const { state } = group.stores.get(pid)!.replica as unknown as Internals
      return completeState(
        state,
        histories.map(({ length }) => length),
      )
    })
    for (const state of states) assert.deepEqual(state, states[0], 'the states of replicas differ')
  }
}

/** A lean snapshot keeps 32 KiB of changes, and a plan's largest value has 3 kB. */
const LEAN_CHANGES = 10
const PADDING = new Uint8Array(12_000)
const TRIAL_FOLDERS = { short: trialFolders(1), long: trialFolders(300) }

/** The folders that nodes 1 to 4 have after a trial run as a group of the same name. */
function trialFolders(writes: number) {
  const folders = new Map<number, FolderImage>()
  withGroup({ seed: 2 ** 30 + writes }, (group) => {
    group.open(4, [1, 2, 3, 4])
    const add = [group.world.node(1).peers.value.get(4)!]
    group.call(1, (store) => store.replica.change({ add }))
    for (let at = 0; at < writes; at++) group.call(1, (store) => store.put(`trial/${at}`, at))
    group.world.run(500)
    for (const pid of [1, 2, 3, 4]) folders.set(pid, copyFolder(group.world, pid))
  })
  return folders
}

const LONG = { ttlMs: 60_000 }

type Internals = { state: StoreState }

/** Everything in a snapshot, however it is cut into parts. Forgotten values leave their hash. */
function completeState(state: StoreState, historyLengths: number[]) {
  const { entries, changes: all, ...rest } = state.image()
  const changes = all.map((change, at) => {
    const { key, revision, bytes, hash } = change
    return all.length - at > Math.min(...historyLengths) ? { key, revision, bytes, hash } : change
  })
  return {
    ...rest,
    changes,
    entries: [...entries.from('')].map((entry) => ({ ...entry, begin: 0 })),
  }
}

export function runPlan(plan: Plan) {
  withGroup(plan, (group) => {
    const run = new Run(group, plan)
    for (const step of plan.steps) {
      run[step.type](step as never)
      run.chat(step)
    }
    run.finish()
  })
}
