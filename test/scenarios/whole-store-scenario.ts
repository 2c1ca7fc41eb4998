/**
 * A store under faults, used by its three members and by nodes without a replica: answers, watches,
 * leases and locks of all of them fit together.
 */
import {
  EMPTY,
  type Observable,
  Subject,
  catchError,
  defer,
  endWith,
  filter,
  ignoreElements,
  map,
  merge,
  mergeMap,
  of,
  startWith,
  switchMap,
  takeUntil,
  timer,
} from 'rxjs'
import type {
  Local,
  Operation,
  Plan,
  PlanCommand,
  Scenario,
  StoreInput,
  StoreOutput,
  World,
} from '../../src/testing.ts'
import {
  DEFAULT_KINDS,
  DISK_KINDS,
  linearizable,
  raftSafety,
  renderHistory,
  simStorage,
  storeModel,
} from '../../src/testing.ts'
import type { Store, StoreChange, TransactionResult } from '../../src/raft.ts'
import { connectStore, openStore } from '../../src/raft.ts'
import type { ClusterNode } from '../../src/index.ts'
import type { Pid } from '../../src/common/model/pid.ts'

const MEMBERS = [1, 2, 3]
const ELECTION_MS = 1_000
const UNTIL_MS = 30_000
const RECOVERY_MS = 14_000
/** Without faults, everything is answered after this time. */
const RECOVERED_MS = 13_000
const OPERATIONS = 80
const KEYS = ['a', 'b', 'c']
const LEASE_MS = 2_000
/** The group ends a lease up to 1.5 s late. */
const ISOLATION_MS = LEASE_MS + 2_500
/** Some ten commands: a run takes several snapshots. */
const SNAPSHOT_BYTES = 2_000
const FORGETFUL = new Set<string>(['disk-wipe', 'disk-rewind', 'disk-flip'])

/** What a process reports. */
type Output =
  | { readonly type: 'called'; readonly id: string; readonly input: StoreInput }
  | { readonly type: 'answered'; readonly id: string; readonly output: StoreOutput }
  | { readonly type: 'changed'; readonly change: StoreChange }
  /** It believes to have the lock, or its lease. */
  | { readonly type: 'holds'; readonly what: 'lock' | 'lease'; readonly token: number }
  | { readonly type: 'lets-go'; readonly what: 'lock' | 'lease' }
  /** Its replica has failed. */
  | { readonly type: 'ended' }

/** What a process has to do. */
type Task =
  | StoreInput
  /** Writes a key if it is as this process has seen it last. */
  | { readonly type: 'cas'; readonly key: string; readonly value: number }
  | { readonly type: 'hold'; readonly what: 'lock' | 'lease'; readonly forMs: number }

/** Half of the time with faults, then a recovery. */
export const wholeStoreScenario: Scenario = {
  peers: [4, 5],
  minPeers: 4,
  untilMs: UNTIL_MS,
  recoveryMs: RECOVERY_MS,
  faults: {
    kinds: [...DEFAULT_KINDS, ...DISK_KINDS].filter((kind) => !FORGETFUL.has(kind)),
    everyMs: 800,
    durationMs: 1_500,
  },
  commands: randomTasks,
  protocol: (node, local, commands) =>
    useStore(
      node,
      openOrConnect(node, local),
      commands.pipe(map(({ args }) => args as Task)),
      `${local.pid}.${local.restarts}`,
    ),
  checks: (world, { healedMs, untilMs }) => {
    raftSafety(world)
    superviseProcesses(world, untilMs)
    if (world.seed % 3 === 0) isolateHolder(world, healedMs)
    checkAnswers(world, healedMs)
    checkWatchers(world, healedMs)
    checkHolders(world)
  },
}

function openOrConnect(node: ClusterNode, local: Local): Store {
  const group = { group: 'store', members: MEMBERS }
  if (!MEMBERS.includes(node.pid)) return connectStore(node, group)
  return openStore(node, {
    ...group,
    storage: simStorage(local),
    electionTimeoutMs: ELECTION_MS,
    snapshotBytes: SNAPSHOT_BYTES,
  })
}

function randomTasks(random: () => number, plan: Plan): readonly PlanCommand[] {
  const { peers, healedMs = UNTIL_MS } = plan
  const tasks = Array.from({ length: OPERATIONS }, (_, id) => {
    const pid = 1 + Math.floor(random() * peers)
    return { atMs: random() * healedMs, pid, name: 'do', args: randomTask(random, id) }
  })
  const last = Array.from({ length: peers }, (_, index) => {
    const args: Task = { type: 'transact', then: [{ put: 'last', value: index }] }
    return { atMs: healedMs + 1_000, pid: index + 1, name: 'do', args }
  })
  return [...tasks.sort((a, b) => a.atMs - b.atMs), ...last]
}

function randomTask(random: () => number, id: number): Task {
  const key = KEYS[Math.floor(random() * KEYS.length)] as string
  const other = KEYS[Math.floor(random() * KEYS.length)] as string
  const kind = random()
  if (kind < 0.3) return { type: 'get', key }
  if (kind < 0.55) return { type: 'transact', then: [{ put: key, value: id }] }
  if (kind < 0.6) return { type: 'transact', then: [{ delete: key }] }
  if (kind < 0.7) return { type: 'cas', key, value: id }
  if (kind < 0.75) {
    const then = [{ put: key, value: id }, { delete: other }]
    return { type: 'transact', if: [{ key: other, ifRevision: 0 }], then, else: [{ delete: key }] }
  }
  const forMs = random() < 0.5 ? ISOLATION_MS : random() * 4_000
  return { type: 'hold', what: kind < 0.9 ? 'lock' : 'lease', forMs }
}

function useStore(
  node: ClusterNode,
  store: Store,
  tasks: Observable<Task>,
  process: string,
): Observable<Output> {
  const seen = new Map<string, number>()
  let count = 0
  const operate = (input: StoreInput): Observable<Output> => {
    const id = `${process}.${count++}`
    const answer = defer<Observable<StoreOutput>>(() =>
      input.type === 'get' ? store.get(input.key) : store.transact({ if: input.if, then: input.then, else: input.else }),
    ).pipe(
      map((output): Output => {
        if (input.type === 'get') seen.set(input.key, revisionOf(output))
        return { type: 'answered', id, output }
      }),
      // It may take effect later.
      catchError(() => EMPTY),
    )
    return merge(of<Output>({ type: 'called', id, input }), answer)
  }
  const hold = (what: 'lock' | 'lease', forMs: number): Observable<Output> => {
    const held: Observable<number> =
      what === 'lock'
        ? store.lock('x', { ttlMs: LEASE_MS }).pipe(map(({ token }) => token))
        : store
            .lease(LEASE_MS)
            .pipe(
              switchMap((lease) =>
                store.put(`up/${node.pid}`, process, { lease }).pipe(map(() => lease.lease)),
              ),
            )
    const letsGo: Output = { type: 'lets-go', what }
    return held.pipe(
      map((token): Output => ({ type: 'holds', what, token })),
      takeUntil(timer(forMs)),
      // It replaces a hold that has not ended.
      startWith(letsGo),
      endWith(letsGo),
      catchError(() => of(letsGo)),
    )
  }
  const run = (task: Task): Observable<Output> => {
    if (task.type === 'hold') return hold(task.what, task.forMs)
    if (task.type !== 'cas') return operate(task)
    const { key, value } = task
    const ifRevision = seen.get(key) ?? 0
    return operate({ type: 'transact', if: [{ key, ifRevision }], then: [{ put: key, value }] })
  }
  const isHold = (what: string) => (task: Task) => task.type === 'hold' && task.what === what
  const operations = tasks.pipe(
    filter((task) => task.type !== 'hold'),
    mergeMap(run),
  )
  // A process holds one lock and one lease at a time.
  const locks = tasks.pipe(filter(isHold('lock')), switchMap(run))
  const leases = tasks.pipe(filter(isHold('lease')), switchMap(run))
  const changes = store.watch('', { from: 1 }).pipe(
    map((change): Output => ({ type: 'changed', change })),
    catchError(() => EMPTY),
  )
  const end =
    'replica' in store ? endOf(store as { replica: { status: Observable<unknown> } }) : EMPTY
  return merge(operations, locks, leases, changes, end)
}

function endOf({ replica }: { readonly replica: { readonly status: Observable<unknown> } }) {
  return replica.status.pipe(
    ignoreElements(),
    catchError(() => of<Output>({ type: 'ended' })),
  )
}

function revisionOf(output: StoreOutput): number {
  return (output as TransactionResult | undefined)?.revision ?? 0
}

/** Restarts a process whose replica has ended, as an init system does, until all processes end. */
function superviseProcesses(world: World, untilMs: number): void {
  world.trace.subscribe((event) => {
    if (event.type !== 'output' || (event.value as Output).type !== 'ended') return
    const { pid } = event
    world.at(world.nowMs + 500, () => {
      if (!world.alive(pid) || world.nowMs >= untilMs) return
      world.crash(pid)
      world.restart(pid)
    })
  })
}

/** Cuts the first holder off until its lease has expired. Random faults rarely last that long. */
function isolateHolder(world: World, healedMs = Infinity): void {
  const waiting = world.trace.subscribe((event) => {
    if (event.type !== 'output' || (event.value as Output).type !== 'holds') return
    waiting.unsubscribe()
    const { pid: from, atMs } = event
    if (atMs + ISOLATION_MS >= healedMs) return
    for (const to of world.pids.filter((pid) => pid !== from)) {
      world.at(atMs + 1, () => world.inject({ type: 'cut', from, to, both: true }))
      world.at(atMs + ISOLATION_MS, () => world.inject({ type: 'restore', from, to, both: true }))
    }
  })
}

/** All answers fit one order of the operations, and after the recovery there are all of them. */
function checkAnswers(world: World, healedMs: number | undefined): void {
  const operations = new Map<string, Operation<StoreInput, StoreOutput>>()
  const pending = new Map<string, Pid>()
  const violations = watch(world, 'linearizable', (pid, output, atMs) => {
    if (output === 'crashed') {
      for (const [id, owner] of pending) if (owner === pid) pending.delete(id)
    } else if (output.type === 'called') {
      const { id, input } = output
      operations.set(id, { client: id, input, start: atMs, end: Infinity })
      pending.set(id, pid)
    } else if (output.type === 'answered') {
      const { id } = output
      pending.delete(id)
      const called = operations.get(id)
      if (called !== undefined) operations.set(id, { ...called, output: output.output, end: atMs })
    }
  })
  world.at((healedMs ?? UNTIL_MS - 1_000) + RECOVERED_MS, () => {
    const { verdict, window = [] } = linearizable([...operations.values()], storeModel, {
      configurationsMax: 300_000,
    })
    if (verdict === 'no') violations.next(renderHistory(window))
    if (healedMs === undefined || pending.size === 0) return
    violations.next(`no answer to ${[...pending.keys()].join(', ')}`)
  })
}

/** Every watcher has every change once and in order, and all have the same ones. */
function checkWatchers(world: World, healedMs: number | undefined): void {
  const changes = new Map<number, string>()
  const seen = new Map<Pid, number[]>()
  const written = new Set<unknown>()
  const violations = watch(world, 'watchers', (pid, output) => {
    if (output === 'crashed') seen.delete(pid)
    else if (output.type === 'changed') {
      const { revision } = output.change
      const own = seen.get(pid) ?? []
      const last = own.at(-1) ?? 0
      if (revision <= last) violations.next(`${pid} has change ${revision} after ${last}`)
      own.push(revision)
      seen.set(pid, own)
      const text = JSON.stringify(output.change)
      const known = changes.get(revision)
      if (known !== undefined && known !== text) {
        violations.next(`${pid} has the change ${text}, others ${known}`)
      }
      if (known !== undefined) return
      changes.set(revision, text)
      const { change } = output
      const isOnce =
        change.type === 'put' && typeof change.value === 'number' && change.key !== 'last'
      if (isOnce && written.has(change.value)) violations.next(`written twice: ${text}`)
      if (isOnce) written.add(change.value)
    }
  })
  const checkGaps = (): void => {
    const all = [...changes.keys()].sort((a, b) => a - b)
    for (const [pid, own] of seen) {
      const expected = all.filter((revision) => revision <= (own.at(-1) ?? 0))
      const missing = expected.filter((revision) => !own.includes(revision))
      if (missing.length > 0) violations.next(`${pid} lacks the changes ${missing.join(', ')}`)
      const isBehind = healedMs !== undefined && own.at(-1) !== all.at(-1)
      if (isBehind) violations.next(`${pid} has changes up to ${own.at(-1)}, others ${all.at(-1)}`)
    }
  }
  world.at((healedMs ?? UNTIL_MS - 1_000) + RECOVERED_MS, checkGaps)
}

/**
 * One process at a time believes to have the lock, but for one that stands still; tokens grow; and
 * the keys of a lease end after their holder knows that it has lost it.
 */
function checkHolders(world: World): void {
  const holders = { lock: new Map<Pid, number>(), lease: new Map<Pid, number>() }
  const paused = new Set<Pid>()
  /** The latest key of each process that has a lease. */
  const keys = new Map<Pid, Extract<StoreChange, { readonly type: 'put' }>>()
  let latest = 0
  world.trace.subscribe((event) => {
    if (event.type === 'paused') paused.add(event.pid)
    else if (event.type === 'resumed') paused.delete(event.pid)
  })
  const violations = watch(world, 'holders', (pid, output) => {
    if (output === 'crashed') {
      paused.delete(pid)
      for (const held of Object.values(holders)) held.delete(pid)
    } else if (output.type === 'lets-go') holders[output.what].delete(pid)
    else if (output.type === 'holds') {
      const { what, token } = output
      holders[what].set(pid, token)
      if (what === 'lease') return
      if (token <= latest) violations.next(`${pid} gets the token ${token} after ${latest}`)
      latest = token
      const others = [...holders.lock.keys()].filter((one) => one !== pid && !paused.has(one))
      if (others.length > 0) violations.next(`${pid} gets the lock, and ${others} has it`)
    } else if (output.type === 'changed') {
      const { change } = output
      const owner = Number(/^up\/(\d+)$/.exec(change.key)?.[1])
      const latestKey = keys.get(owner)
      if (Number.isNaN(owner) || change.revision <= (latestKey?.revision ?? 0)) return
      if (change.type === 'put') keys.set(owner, change)
      else if (latestKey?.lease === holders.lease.get(owner) && !paused.has(owner)) {
        violations.next(`the key of ${owner} has ended, and it has its lease`)
      }
    }
  })
}

/** Adds a check. `see` gets the outputs of the processes, and when they crash. */
function watch(
  world: World,
  name: string,
  see: (pid: Pid, output: Output | 'crashed', atMs: number) => void,
): Subject<string> {
  const violations = new Subject<string>()
  world.check(name, (trace) => {
    trace.subscribe((event) => {
      if (event.type === 'crashed') see(event.pid, 'crashed', event.atMs)
      else if (event.type === 'output') see(event.pid, event.value as Output, event.atMs)
    })
    return violations
  })
  return violations
}
