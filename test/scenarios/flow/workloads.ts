/**
 * Workloads for handlers, each of which runs with and without shedding. The two runs are simulations
 * of their own with fixed delays, so that nothing but shedding can make them differ.
 */
import * as rx from 'rxjs'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import type * as Library from '../../../src/index.ts'
import type * as Testing from '../../../src/testing.ts'

/** A build: this one, or an earlier release. */
export type Build = typeof Library & typeof Testing

interface Job {
  readonly atMs: number
  readonly ms: number
  readonly timeoutMs: number
  /** An RxJS `timeout` around its call. */
  readonly leavesMs?: number
  /** The pauses after which `switchMap` replaces its call. Only the last call counts. */
  readonly gapsMs?: readonly number[]
}

interface Load {
  readonly jobs: readonly Job[]
  /** Of each caller. A batch ignores `atMs`. */
  readonly inFlight?: number
  /** Returns the duration of a handler that starts now, if not that of its job. */
  readonly slowMs?: (nowMs: number) => number | undefined
  /** A gateway stands between: for each job it makes so many calls in a row, and then works itself. */
  readonly gateway?: { readonly calls: number; readonly afterMs: number }
}

interface Dice {
  readonly slots: number
  readonly callers: number
  readonly timeoutMs: number
  between(min: number, max: number): number
  /** Returns jobs that arrive at random, at a multiple of the capacity. */
  arrivals(load: number, meanMs: number, timeouts: number, more?: () => Partial<Job>): Job[]
  atOnce(count: number, ms: () => number): Job[]
}

/** Each kind lies around the limit of what fits. */
export const WORKLOADS = {
  burst: ({ slots, timeoutMs, between, arrivals, atOnce }) => {
    const ms = timeoutMs * between(0.03, 0.3)
    const burst = (at: number) =>
      atOnce((between(0.4, 1.4) * slots * timeoutMs) / ms, () => ms * between(0.5, 1.5)).map((job) => ({ ...job, atMs: at * timeoutMs }))
    return { jobs: [...burst(0), ...burst(between(1, 3)), ...arrivals(between(0, 0.3), ms, 4)] }
  },
  batch: ({ slots, callers, timeoutMs, between, atOnce }) => ({
    jobs: atOnce(200, () => timeoutMs * between(0.1, 0.4)),
    inFlight: Math.ceil((slots * between(1.8, 3.8)) / callers),
  }),
  'batch with a stall': ({ slots, callers, timeoutMs, between, atOnce }) => ({
    jobs: atOnce(300, () => timeoutMs * between(0.1, 0.4)),
    inFlight: Math.ceil((slots * between(1.5, 2.6)) / callers),
    slowMs: (nowMs) => (nowMs > timeoutMs && nowMs < 3 * timeoutMs ? 1.2 * timeoutMs : undefined),
  }),
  'cold start': ({ slots, timeoutMs, between, arrivals, atOnce }) => {
    const coldMs = timeoutMs * between(0.2, 0.48)
    return {
      jobs: [...atOnce(slots * between(10, 40), () => timeoutMs / 500), ...arrivals(between(0, 0.02), timeoutMs / 500, 2)],
      slowMs: (nowMs) => (nowMs < 1.5 * coldMs ? coldMs : undefined),
    }
  },
  stall: ({ timeoutMs, between, arrivals }) => {
    const [slowMs, untilMs] = [timeoutMs * between(0.2, 1.2), timeoutMs * between(1.2, 3)]
    return {
      jobs: arrivals(between(0.05, 0.4), timeoutMs / 50, 6),
      slowMs: (nowMs) => (nowMs > timeoutMs && nowMs < untilMs ? slowMs : undefined),
    }
  },
  'mixed durations': ({ timeoutMs, between, arrivals }) => ({
    jobs: arrivals(between(0.4, 1.3), 0.14 * timeoutMs, 10, () => ({ ms: timeoutMs * (between(0, 1) < 0.2 ? 0.6 : 0.025) })),
  }),
  'mixed timeouts': ({ timeoutMs, between, arrivals }) => ({
    jobs: arrivals(between(0.2, 1.3), 0.09 * timeoutMs, 8, () =>
      between(0, 1) < 0.2 ? { ms: 0.37 * timeoutMs } : { ms: 0.02 * timeoutMs, timeoutMs: timeoutMs / 10 },
    ),
  }),
  switchMap: ({ timeoutMs, between, arrivals }) => {
    const [ms, gapMs, spread] = [timeoutMs * between(0.03, 0.1), timeoutMs * between(0.04, 0.25), between(0, 1) ** 2]
    const word = () => ({ gapsMs: Array.from({ length: between(1, 8) }, () => gapMs * between(1 - spread, 1 + spread)) })
    return { jobs: arrivals(between(0.1, 0.6), ms, 4, word) }
  },
  overload: ({ timeoutMs, between, arrivals }) => {
    const ms = timeoutMs * between(0.1, 0.4)
    return { jobs: arrivals(between(1.2, 3), ms, 12, () => ({ ms: ms * between(0.7, 1.3) })) }
  },
  'overload with an RxJS timeout': ({ timeoutMs, between, arrivals }) => {
    const leavesMs = timeoutMs * between(0.2, 0.6)
    return { jobs: arrivals(between(1.2, 3), leavesMs / 6, (12 * leavesMs) / timeoutMs, () => ({ leavesMs })) }
  },
  'batch with an RxJS timeout': ({ slots, callers, timeoutMs, between, atOnce }) => {
    const leavesMs = timeoutMs * between(0.2, 0.6)
    const jobs = atOnce(200, () => leavesMs * between(0.1, 0.2)).map((job) => ({ ...job, leavesMs }))
    return { jobs, inFlight: Math.ceil((slots * between(4, 9)) / callers) }
  },
  'calls in a row': ({ timeoutMs, between, arrivals }) => {
    const [calls, ms] = [Math.floor(between(2, 5)), timeoutMs * between(0.03, 0.1)]
    return { jobs: arrivals(between(0.5, 1.4), calls * ms, 6, () => ({ ms: ms * between(0.5, 1.5) })), gateway: { calls, afterMs: 0 } }
  },
  'work after a call': ({ timeoutMs, between, arrivals }) => {
    const ms = timeoutMs * between(0.08, 0.2)
    const gateway = { calls: 1, afterMs: timeoutMs * between(0.1, 0.5) }
    return { jobs: arrivals(between(0.5, 1.4), ms, 5, () => ({ ms: ms * between(0.5, 1.5) })), gateway }
  },
  'switchMap before a gateway': ({ timeoutMs, between, arrivals }) => {
    const [ms, gapMs, spread] = [timeoutMs * between(0.03, 0.1), timeoutMs * between(0.1, 0.3), between(0, 1) ** 2]
    const word = () => ({ gapsMs: Array.from({ length: between(1, 8) }, () => gapMs * between(1 - spread, 1 + spread)) })
    const gateway = { calls: Math.floor(between(1, 3)), afterMs: timeoutMs * between(0, 0.2) }
    return { jobs: arrivals(between(0.1, 0.5) / gateway.calls, ms, 4, word), gateway }
  },
} satisfies Record<string, (dice: Dice) => Load>

export type Kind = keyof typeof WORKLOADS

function draw(kind: Kind, seed: number) {
  const random = seededRandom(seed)
  const between = (min: number, max: number) => min + (max - min) * random()
  const pick = (...values: number[]) => values[Math.floor(random() * values.length)] as number
  const [providers, concurrency, callers, timeoutMs] = [pick(1, 2), pick(1, 2, 5), pick(1, 1, 3), pick(1_000, 5_000)]
  const slots = providers * concurrency
  const arrivals: Dice['arrivals'] = (load, ms, timeouts, more) => {
    const jobs: Job[] = []
    for (let atMs = 0; (atMs -= (ms / slots / load) * Math.log(random())) < timeouts * timeoutMs; )
      jobs.push({ atMs, ms, timeoutMs, ...more?.() })
    return jobs
  }
  const atOnce: Dice['atOnce'] = (length, ms) => Array.from({ length }, () => ({ atMs: 0, ms: ms(), timeoutMs }))
  const load: Load = WORKLOADS[kind]({ slots, callers, timeoutMs, between, arrivals, atOnce })
  return { ...load, providers, concurrency, callers, isDeaf: random() < 0.5 }
}

/** Stands for a promise, which keeps its slot after its caller has left. */
function deafTimer(ms: number): PromiseLike<number> {
  // oxlint-disable-next-line unicorn/no-thenable
  const promise: unknown = { then: (resolve?: () => void) => (resolve && rx.timer(ms).subscribe(resolve), promise) }
  return promise as PromiseLike<number>
}

function run(build: Build, kind: Kind, seed: number, options: { shed?: false }) {
  const { jobs, inFlight, slowMs, gateway, providers, concurrency, callers, isDeaf } = draw(kind, seed)
  const isNumber = (value: unknown): value is number => typeof value === 'number'
  const Work = build.defineRequest({ name: 'work', request: isNumber, reply: isNumber })
  const Page = build.defineRequest({ name: 'page', request: isNumber, reply: isNumber })
  let [answered, failed, running, startMs] = [0, 0, callers, 0]
  const call = (node: Library.ClusterNode, { ms, timeoutMs, leavesMs, gapsMs = [] }: Job) =>
    rx.concat(rx.of(0), ...gapsMs.map((gapMs) => rx.timer(gapMs))).pipe(
      rx.switchMap(() => build.request(node, build.oneOf(), gateway ? Page : Work, ms, { timeoutMs })),
      leavesMs === undefined ? rx.identity : rx.timeout(leavesMs),
      rx.tap({ complete: () => answered++ }),
      rx.catchError(() => (failed++, rx.EMPTY)),
    )
  build.simulate({ seed, peers: providers + callers + (gateway ? 1 : 0), connected: true }, (world) => {
    for (let pid = 1; pid <= providers; pid++) {
      const work = ({ msg }: { msg: number }) => {
        const ms = slowMs?.(world.nowMs - startMs) ?? msg
        return isDeaf ? deafTimer(ms) : rx.timer(ms)
      }
      world.as(pid, (node) => build.handle(node, Work, work, { offer: true, concurrency, ...options }).subscribe())
    }
    if (gateway !== undefined) {
      world.as(providers + callers + 1, (node) => {
        const page = ({ msg }: { msg: number }, _: unknown, { signal }: Library.HandlerContext) =>
          rx.range(0, gateway.calls).pipe(
            rx.concatMap(() => build.request(node, build.oneOf(), Work, msg, { signal })),
            rx.last(),
            rx.concatMap(() => rx.timer(gateway.afterMs)),
          )
        build.handle(node, Page, page, { offer: true, ...options }).subscribe()
      })
    }
    world.run(100)
    startMs = world.nowMs
    for (let index = 0; index < callers; index++) {
      const own = rx.from(jobs.filter((_, at) => at % callers === index))
      world.as(providers + 1 + index, (node) =>
        own
          .pipe(
            rx.delayWhen(({ atMs }) => rx.timer(atMs)),
            rx.mergeMap((job) => call(node, job), inFlight),
          )
          .subscribe({ complete: () => running-- }),
      )
    }
    world.runUntil(() => running === 0, 3_600_000)
  })
  return { answered, failed }
}

/**
 * @param shedder the build of the run with shedding
 * @returns how many seeds fit without shedding, those of them that lose a call with it, and the
 *   answers of the other seeds
 */
export function compare(build: Build, kind: Kind, seeds: readonly number[], shedder = build) {
  const result = { kind, fitted: 0, harmed: [] as number[], without: 0, with: 0 }
  for (const seed of seeds) {
    const [plain, shed] = [run(build, kind, seed, { shed: false }), run(shedder, kind, seed, {})]
    if (plain.failed === 0) {
      result.fitted++
      if (shed.failed > 0) result.harmed.push(seed)
    } else {
      result.without += plain.answered
      result.with += shed.answered
    }
  }
  return result
}
