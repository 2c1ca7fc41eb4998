/**
 * The last part of `handlersScenario`, on a calm network. It checks how many calls succeed: of
 * requests at up to ten times the capacity, and of feeds while some of their providers are broken.
 */
import * as t from 'io-ts'
import {
  BehaviorSubject,
  EMPTY,
  NEVER,
  type Observable,
  catchError,
  concat,
  defer,
  ignoreElements,
  interval,
  map,
  merge,
  mergeMap,
  take,
  takeUntil,
  tap,
  throwError,
  timer,
} from 'rxjs'
import {
  type ClusterNode,
  defineRequest,
  defineStream,
  handle,
  observe,
  oneOf,
  request,
  serve,
} from '../../../src/index.ts'
import type { PlanCommand, World } from '../../../src/testing.ts'

const WORKERS = [3, 4]
const FEEDERS = [2, 3, 4]
const SLOTS = 2
const JOB_MS = 400
const TIMEOUT_MS = 1_500
/** Jobs per millisecond. */
const CAPACITY = (WORKERS.length * SLOTS) / JOB_MS
const MEASURED_MS = 10_000
const CALM_MS = 2 * TIMEOUT_MS + 2_000
const USERS = 160
/** How long this part takes at most. */
export const LOAD_MS = 36_000

interface Load {
  /** The offered load, as a multiple of the capacity. */
  readonly factor: number
  readonly callers: number
  /** A job takes up to this share more or less than `JOB_MS`. */
  readonly spread: number
  readonly retry: number
}

interface Feeds {
  readonly broken: readonly number[]
  readonly fault: 'fails' | 'is silent'
  readonly areQuiet: boolean
  /** Null: the users stay. */
  readonly stayMs: number | null
}

const Job = defineRequest({ name: 'job', request: t.number, reply: t.number })
const Live = defineStream({ name: 'live', request: t.unknown, value: t.number })

/** What one process has counted. */
class Tally {
  /** The work of the jobs that were answered in time. Their number would depend on their lengths. */
  answeredMs = 0
  failedWhenCalm = 0
  streams = 0
}
const tallies = new WeakMap<ClusterNode, Tally>()

/** A slight overload needs long to fill the queue, and shedding then has two timeouts to gather evidence. */
const overloadMs = ({ factor }: Load) =>
  MEASURED_MS + (factor > 1 ? Math.ceil(TIMEOUT_MS * (2 + 1 / (factor - 1))) : 2_000)

function offer(node: ClusterNode, load: Load, tally: Tally) {
  const { factor, callers, spread, retry } = load
  const endMs = overloadMs(load)
  // A call that must succeed has to do so at its first attempt.
  const job = (mustSucceed: boolean) => {
    const ms = JOB_MS * (1 + spread * (2 * Math.random() - 1))
    const options = { timeoutMs: TIMEOUT_MS, retry: mustSucceed ? 0 : retry }
    return request(node, oneOf(), Job, ms, options).pipe(map(() => ms))
  }
  const arrivals = (share: number, ms: number) =>
    interval(callers / (share * CAPACITY)).pipe(takeUntil(timer(ms)))
  let isMeasured = false
  const isCalm = concat(
    arrivals(factor, endMs).pipe(map(() => false)),
    arrivals(0.5, 2 * TIMEOUT_MS).pipe(map(() => false)),
    arrivals(0.5, CALM_MS - 2 * TIMEOUT_MS).pipe(map(() => true)),
  )
  return merge(
    timer(endMs - MEASURED_MS, MEASURED_MS).pipe(
      take(2),
      tap((index) => (isMeasured = index === 0)),
    ),
    isCalm.pipe(
      mergeMap((mustSucceed) =>
        job(mustSucceed).pipe(
          tap((ms) => isMeasured && (tally.answeredMs += ms)),
          catchError(() => (mustSucceed && tally.failedWhenCalm++, EMPTY)),
        ),
      ),
    ),
  )
}

function visit(node: ClusterNode, feeds: Feeds) {
  const user = observe(node, oneOf(), Live, feeds).pipe(
    takeUntil(feeds.stayMs === null ? NEVER : timer(feeds.stayMs)),
    catchError(() => EMPTY),
  )
  return interval(200).pipe(
    take(USERS),
    mergeMap(() => user),
  )
}

/** Runs on every node, beside the other parts. */
export function loadProtocol(node: ClusterNode, commands: Observable<PlanCommand>) {
  const tally = new Tally()
  tallies.set(node, tally)
  const live = ({ broken, fault, areQuiet }: Feeds) => {
    tally.streams++
    if (!broken.includes(node.pid)) return areQuiet ? NEVER : new BehaviorSubject(1)
    return fault === 'fails' ? throwError(() => new Error('the database is down')) : NEVER
  }
  return merge(
    WORKERS.includes(node.pid)
      ? handle(node, Job, ({ msg }) => timer(msg), { offer: true, concurrency: SLOTS })
      : EMPTY,
    FEEDERS.includes(node.pid) ? serve(node, Live, ({ msg }) => live(msg as Feeds)) : EMPTY,
    commands.pipe(
      mergeMap(({ name, args }) =>
        defer(() => (name === 'load' ? offer(node, args as Load, tally) : visit(node, args as Feeds))),
      ),
    ),
  ).pipe(ignoreElements())
}

/** Returns whether `loadProtocol` takes a command. */
export const isLoadCommand = ({ name }: PlanCommand) => name === 'load' || name === 'feeds'

export function loadCommands(atMs: number, pick: <T>(...values: T[]) => T): PlanCommand[] {
  const load: Load = {
    factor: pick(0.7, 1.1, 2, 10),
    callers: pick(1, 2),
    spread: pick(0, 0.5),
    retry: pick(0, 0, 3),
  }
  const fault = pick('fails', 'is silent')
  // At most half of the providers are ejected as slow, and silence shows only beside values.
  const broken = fault === 'fails' ? pick([], [2], [4], [3, 4]) : pick([], [2], [3])
  const areQuiet = (fault === 'fails' || broken.length === 0) && pick(true, false)
  const feeds: Feeds = { broken, fault, areQuiet, stayMs: pick(200, 1_000, 10_000, null) }
  return [
    ...[1, 2].slice(0, load.callers).map((pid) => ({ atMs, pid, name: 'load', args: load })),
    { atMs, pid: 1, name: 'feeds', args: feeds },
  ]
}

/** Returns what has gone wrong, at the end of this part. */
export function loadProblem(world: World, commands: readonly PlanCommand[]): string | undefined {
  const sum = (pids: readonly number[], field: keyof Tally) =>
    pids.reduce((all, pid) => all + (tallies.get(world.node(pid))?.[field] ?? 0), 0)
  const loads = commands.filter(({ name }) => name === 'load')
  const load = loads[0]?.args as Load | undefined
  if (load?.callers === loads.length) {
    const possible = Math.min(load.factor, 1) * CAPACITY * MEASURED_MS
    const [answered, failed] = [sum([1, 2], 'answeredMs') / JOB_MS, sum([1, 2], 'failedWhenCalm')]
    if (answered < 0.8 * possible) return `the work of ${answered} jobs, of ${possible} that were possible`
    if (failed > 0) return `${failed} calls failed two timeouts after the overload`
  }
  const feeds = commands.find(({ name }) => name === 'feeds')?.args as Feeds | undefined
  if (feeds === undefined) return undefined
  const [lost, ejected] = [sum(feeds.broken, 'streams'), world.node(1).stats().flow?.providersEjected]
  if (lost > 0.1 * USERS * feeds.broken.length) return `${lost} of ${USERS} feeds reached a broken provider`
  const starved = FEEDERS.find((pid) => !feeds.broken.includes(pid) && sum([pid], 'streams') < USERS / 5)
  return starved === undefined ? undefined : `node ${starved} got few feeds, and ${ejected} were ejected`
}
