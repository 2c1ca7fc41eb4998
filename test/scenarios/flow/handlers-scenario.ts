/**
 * Two callers and two workers whose handlers are slow, deaf, failing, endless or fatal. A run has
 * four parts: such calls under faults and restarts, a deploy on a calm network, a full pool, and
 * overload beside broken feeds.
 */
import * as t from 'io-ts'
import {
  EMPTY,
  NEVER,
  Observable,
  catchError,
  concatWith,
  defer,
  filter,
  finalize,
  ignoreElements,
  interval,
  map,
  merge,
  mergeMap,
  range,
  repeat,
  retry,
  startWith,
  takeUntil,
  tap,
  throwError,
  timer,
} from 'rxjs'
import {
  type ClusterNode,
  type ErrorCode,
  defineRequest,
  defineStream,
  handle,
  isClusterError,
  observe,
  oneOf,
  request,
  serve,
} from '../../../src/index.ts'
import type { PlanCommand, Scenario, World } from '../../../src/testing.ts'
import { LOAD_MS, isLoadCommand, loadCommands, loadProblem, loadProtocol } from './load-part.ts'

const CALLERS = [1, 2]
const WORKERS = [3, 4]
const FAULTS_END_MS = 12_000
const DEPLOY_MS = 30_000
const CROWD_MS = 46_000
const CROWD_END_MS = 54_000
const LOAD_START_MS = 58_000
const UNTIL_MS = LOAD_START_MS + LOAD_MS
const ATTEMPTS_MAX = 3
/** How long the news of a close may take. A drain takes several seconds. */
const NOTICE_MS_MAX = 1_500
const KINDS = ['slow', 'deaf', 'failing', 'endless', 'fatal'] as const
const EXPECTED: ErrorCode[] = [
  'PEER_DOWN',
  'NOT_SERVED',
  'OVERLOADED',
  'REQUEST_TIMEOUT',
  'REMOTE_ERROR',
  'DELIVERY_UNKNOWN',
  'NOT_DELIVERED',
]

interface Job {
  readonly id: number
  readonly kind: (typeof KINDS)[number]
  readonly ms: number
  readonly timeoutMs: number
  readonly target?: number | 'key' | undefined
  readonly idempotent?: boolean
  readonly mustSucceed?: boolean
}

const Run = defineRequest({ name: 'run', request: t.unknown, reply: t.number })
const Feed = defineStream({ name: 'feed', request: t.null, value: t.string })

/** What the checks read of one process. */
class State {
  /** The time of the world, which the checks set. */
  nowMs = () => 0
  concurrency = Infinity
  running = 0
  isDoomed = false
  isClosed = false
  starved: string | undefined
  /** By pending job, when it must have ended. */
  readonly deadlines = new Map<Job, number>()
  /** By worker, the incarnation whose feed is open. */
  readonly feeds = new Map<number, string>()
}
const states = new WeakMap<ClusterNode, State>()

/** Stands for a promise, which the simulator refuses. It cannot be cancelled either. */
function promiseAfter(ms: number, value: () => number): PromiseLike<number> {
  const then = (resolve: ((value: number) => void) | null) => {
    // RxJS calls it again, only to catch errors.
    if (resolve !== null) timer(ms).subscribe(() => resolve(value()))
    return promise
  }
  // oxlint-disable-next-line unicorn/no-thenable
  const promise: unknown = { then }
  return promise as PromiseLike<number>
}

function worker(node: ClusterNode, state: State, commands: Observable<PlanCommand>) {
  const run = ({ id, kind, ms }: Job) => {
    state.running++
    if (kind === 'deaf') return promiseAfter(ms, () => (state.running--, id))
    state.isDoomed ||= kind === 'fatal'
    return (kind === 'endless' || kind === 'fatal' ? NEVER : timer(ms)).pipe(
      map(() => {
        if (kind === 'failing') throw new Error('the job has failed')
        return id
      }),
      finalize(() => state.running--),
    )
  }
  node.closed.subscribe(() => (state.isClosed = true))
  commands.subscribe(() => void node.close())
  state.concurrency = 1 + Math.floor(Math.random() * 3)
  const options = { offer: true, concurrency: state.concurrency, failed: () => undefined }
  const feed = interval(2_000).pipe(
    startWith(0),
    map(() => node.incarnation),
  )
  // Emits each job that it starts.
  return new Observable<Job>((started) =>
    merge(
      handle(node, Run, ({ msg }) => (started.next(msg as Job), run(msg as Job)), options),
      serve(node, Feed, () => feed),
    ).subscribe({ error: (error) => started.error(error) }),
  )
}

function caller(node: ClusterNode, state: State, commands: Observable<PlanCommand>) {
  const call = (job: Job) =>
    defer(() => {
      const { id, target, timeoutMs, idempotent = false } = job
      const to = typeof target === 'number' ? target : oneOf(target ? { key: `${id}` } : {})
      state.deadlines.set(job, state.nowMs() + timeoutMs * (idempotent ? ATTEMPTS_MAX : 1) + 10)
      return request(node, to, Run, job, { timeoutMs, idempotent }).pipe(
        tap(({ msg }) => {
          if (msg !== id) throw new Error(`job ${id} got the reply of job ${msg}`)
        }),
        catchError((error: Error) => {
          if (!isClusterError(error, ...EXPECTED)) throw error
          if (job.mustSucceed === true) state.starved = `job ${id}: ${error.message}`
          return EMPTY
        }),
        finalize(() => state.deadlines.delete(job)),
      )
    })
  const crowd = (job: Job) =>
    range(12).pipe(
      mergeMap(() => defer(() => call({ ...job, ms: job.ms + Math.random() * 50 })).pipe(repeat())),
      takeUntil(timer(CROWD_END_MS - CROWD_MS)),
    )
  const follow = (pid: number) =>
    observe(node, pid, Feed, null).pipe(
      tap((incarnation) => state.feeds.set(pid, incarnation)),
      finalize(() => state.feeds.delete(pid)),
      retry({ delay: 1_000 }),
      concatWith(throwError(() => new Error('an endless feed has completed'))),
    )
  return merge(
    commands.pipe(mergeMap(({ name, args }) => (name === 'crowd' ? crowd : call)(args as Job))),
    ...WORKERS.map(follow),
  ).pipe(ignoreElements())
}

function commandsOf(random: () => number): PlanCommand[] {
  const below = (count: number) => Math.floor(random() * count)
  const pick = <T>(...values: T[]) => values[below(values.length)] as T
  const commands: PlanCommand[] = []
  const call = (atMs: number, pid: number, job: Omit<Job, 'id'>, name = 'call') =>
    commands.push({ atMs, pid, name, args: { id: commands.length, ...job } })
  // A seed without fatal jobs has time to fill its workers.
  const kinds = ['slow' as const, ...KINDS.filter(() => random() < 0.6)]
  for (let atMs = 500; atMs < FAULTS_END_MS; atMs += 1 + below(500)) {
    const kind = pick(...kinds)
    if (kind === 'fatal' && random() < 0.7) continue
    const target = pick<Job['target']>(undefined, undefined, undefined, 'key', pick(...WORKERS))
    call(atMs, pick(...CALLERS), {
      kind,
      ms: pick(5, 300, 2_500),
      timeoutMs: pick(100, 1_000, 4_000),
      ...(target && { target }),
      idempotent: typeof target !== 'number' && pick(true, false),
    })
  }
  for (const [index, pid] of WORKERS.entries()) {
    commands.push({ atMs: 1_000 + index * 5_000 + below(4_000), pid, name: 'close' })
    const atMs = DEPLOY_MS + index * 7_000
    for (const from of CALLERS) {
      call(atMs, from, { kind: pick('slow', 'deaf'), ms: 4_000, timeoutMs: pick(200, 6_000) })
    }
    commands.push({ atMs: atMs + 500, pid, name: 'close' })
  }
  const [busy, modest] = pick([1, 2], [2, 1]) as [number, number]
  call(CROWD_MS, busy, { kind: 'slow', ms: pick(250, 450), timeoutMs: 5_000 }, 'crowd')
  for (let atMs = CROWD_MS + 500; atMs < CROWD_END_MS - 2_500; atMs += 1_000 + below(300)) {
    call(atMs, modest, { kind: 'slow', ms: 100, timeoutMs: 2_500, mustSucceed: true })
  }
  commands.push(...loadCommands(LOAD_START_MS, pick))
  return commands.toSorted((a, b) => a.atMs - b.atMs)
}

/** Crashes the workers that have taken a fatal job, and starts those again that have ended. */
function supervise(world: World): void {
  for (const pid of WORKERS) {
    const state = world.alive(pid) ? states.get(world.node(pid)) : undefined
    if (state === undefined || state.isClosed) world.restart(pid)
    else if (state.isDoomed) world.crash(pid)
  }
  world.at(world.nowMs + 200, () => supervise(world))
}

export const handlersScenario: Scenario = {
  peers: 4,
  minPeers: 4,
  untilMs: UNTIL_MS,
  recoveryMs: UNTIL_MS - FAULTS_END_MS,
  faults: { kinds: ['delay', 'reset', 'partition', 'cut', 'one-way'] },
  commands: commandsOf,
  protocol: (node, _, commands) => {
    const state = new State()
    states.set(node, state)
    const own = commands.pipe(filter((command) => !isLoadCommand(command)))
    return merge(
      (WORKERS.includes(node.pid) ? worker : caller)(node, state, own),
      loadProtocol(node, commands.pipe(filter(isLoadCommand))),
    )
  },
  checks: (world, { healedMs, commands = [] }) => {
    world.at(200, () => {
      for (const pid of CALLERS) (states.get(world.node(pid)) as State).nowMs = () => world.nowMs
    })
    world.at(200, () => supervise(world))
    const always = (name: string, pids: number[], problem: (state: State) => string | undefined) =>
      world.always(name, () => {
        for (const pid of pids) {
          const state = world.alive(pid) ? states.get(world.node(pid)) : undefined
          const text = state && problem(state)
          if (text !== undefined) return `node ${pid}: ${text}`
        }
        return true
      })
    always('handlers stay within their concurrency', WORKERS, ({ running, concurrency }) =>
      running > concurrency
        ? `${running} handlers run, and the limit is ${concurrency}`
        : undefined,
    )
    always('every call ends within its bound', CALLERS, ({ deadlines }) => {
      for (const [job, atMs] of deadlines) {
        if (world.nowMs > atMs) return `${JSON.stringify(job)} is pending`
      }
      return undefined
    })
    const starts = new Map<number, number>()
    world.check('a job starts once, or three times if it is idempotent', (trace) =>
      trace.pipe(
        mergeMap((event) => {
          if (event.type !== 'output' || world.nowMs >= CROWD_MS) return []
          const { id, idempotent } = event.value as Job
          const count = (starts.get(id) ?? 0) + 1
          starts.set(id, count)
          return count > (idempotent ? ATTEMPTS_MAX : 1) ? [`job ${id} has ${count} starts`] : []
        }),
      ),
    )
    if (healedMs === undefined) return
    always('no caller starves', CALLERS, ({ starved }) => starved)
    let problem: string | undefined
    world.at(UNTIL_MS - 500, () => (problem = loadProblem(world, commands)))
    world.always('as many calls succeed as the healthy providers allow', () => problem ?? true)
    const closedMs = new Map<string, number>()
    always('a closing node ends its streams at once', CALLERS, ({ feeds }) => {
      if (world.nowMs < DEPLOY_MS) return undefined
      for (const [pid, incarnation] of feeds) {
        const node = world.alive(pid) ? world.node(pid) : undefined
        if (node?.incarnation === incarnation && !node.isClosing) continue
        const sinceMs = closedMs.get(incarnation) ?? world.nowMs
        closedMs.set(incarnation, sinceMs)
        if (world.nowMs - sinceMs > NOTICE_MS_MAX) return `the feed of node ${pid} is still open`
      }
      return undefined
    })
  },
}
