/** Ordinary ways of writing a service, under a lasting overload. Their handlers are async. */
import * as rx from 'rxjs'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import type * as Library from '../../../src/index.ts'
import type * as Nest from '../../../src/nestjs.ts'
import type * as Testing from '../../../src/testing.ts'

export type Build = typeof Library & typeof Testing & typeof Nest
type Node = Library.ClusterNode

const SLOTS = 4
const WORK_MS = 100
const WAIT_MS = 2_000
export const LOADS = [1.2, 2]

/** Node 1 has the slots, node 2 is a gateway, and node 3 calls. */
interface Shape {
  /** The slots' work for each job, in calls. */
  readonly calls: number
  /** How many jobs the caller keeps in flight, at a load of 1. */
  readonly inFlight?: number
  open(build: Build, world: Testing.AsyncWorld, shed: boolean): (node: Node) => rx.Observable<unknown>
}

const sleep = (ms: number) => rx.firstValueFrom(rx.timer(ms))
const isNumber = (value: unknown): value is number => typeof value === 'number'

function serveWork(build: Build, world: Testing.AsyncWorld, shed: boolean) {
  const Work = build.defineRequest({ name: 'work', request: isNumber, reply: isNumber })
  world.as(1, (node) => build.handle(node, Work, () => sleep(WORK_MS), { offer: true, concurrency: SLOTS, shed }).subscribe())
  return Work
}

/** @param isHidden whether the caller has an RxJS timeout in place of `timeoutMs` */
const gateway = (calls: number, afterMs: number, isHidden = false): Shape => ({
  calls,
  open: (build, world, shed) => {
    const Work = serveWork(build, world, shed)
    const Page = build.defineRequest({ name: 'page', request: isNumber, reply: isNumber })
    world.as(2, (node) => {
      const page = async (_: unknown, __: unknown, { signal }: Library.HandlerContext) => {
        for (let at = 0; at < calls; at++) await rx.firstValueFrom(build.request(node, build.oneOf(), Work, at, { signal }))
        return sleep(afterMs)
      }
      build.handle(node, Page, page, { offer: true }).subscribe()
    })
    return (node) =>
      isHidden
        ? build.request(node, build.oneOf(), Page, 0).pipe(rx.timeout(WAIT_MS))
        : build.request(node, build.oneOf(), Page, 0, { timeoutMs: WAIT_MS })
  },
})

const nest = (timeoutMs: number): Shape => ({
  calls: 1,
  open: (build, world, shed) => {
    world.as(1, (node) => {
      // The pool, whose queue the library cannot see.
      const queries = new rx.Subject<() => void>()
      queries.pipe(rx.mergeMap((done) => rx.timer(WORK_MS).pipe(rx.tap(done)), SLOTS)).subscribe()
      const server = new build.ClusterServer({ node, service: 'users', concurrency: SLOTS, shed })
      server.addHandler('find', () => new Promise((done) => queries.next(() => done('row'))))
      server.listen(() => undefined)
    })
    const client = world.as(3, (node) => new build.ClusterClient({ node, service: 'users', timeoutMs }))
    let count = 0
    return () => client.send('find', count++).pipe(rx.timeout(WAIT_MS))
  },
})

export const SHAPES = {
  'two calls in a row': gateway(2, 0),
  'four calls in a row': gateway(4, 0),
  'work after a call': gateway(1, WAIT_MS / 4),
  'two calls, RxJS timeout': gateway(2, 0, true),
  'batch with an RxJS timeout': {
    calls: 1,
    inFlight: (SLOTS * WAIT_MS) / WORK_MS,
    open: (build, world, shed) => {
      const Work = serveWork(build, world, shed)
      return (node) => build.request(node, build.oneOf(), Work, 0).pipe(rx.timeout(WAIT_MS))
    },
  },
  'Nest on a pool': nest(WAIT_MS),
  'Nest, longer timeoutMs': nest(2 * WAIT_MS),
} satisfies Record<string, Shape>

/** Jobs arrive at random. @returns the time of each answer, and how many jobs have failed */
async function run(build: Build, shape: Shape, load: number, forMs: number, seed: number, shed = true) {
  const random = seededRandom(seed)
  const times: number[] = []
  const meanMs = (shape.calls * WORK_MS) / SLOTS / load
  for (let atMs = 0; (atMs -= meanMs * Math.log(random())) < forMs; ) times.push(atMs)
  const result = { answeredAt: [] as number[], failed: 0 }
  await build.simulateAsync({ seed, peers: 3, connected: true }, async (world) => {
    const call = shape.open(build, world, shed)
    await world.sleep(100)
    let isDone = false
    world.as(3, (node) => {
      const job = () =>
        call(node).pipe(
          rx.tap(() => result.answeredAt.push(world.nowMs)),
          rx.catchError(() => (result.failed++, rx.EMPTY)),
        )
      const jobs = rx.from(times).pipe(rx.mergeMap((atMs) => rx.timer(atMs)))
      jobs.pipe(rx.mergeMap(job, shape.inFlight && Math.round(load * shape.inFlight))).subscribe({ complete: () => (isDone = true) })
    })
    // oxlint-disable-next-line no-unmodified-loop-condition -- the subscriber sets it
    while (!isDone) await world.sleep(WAIT_MS)
  })
  return result
}

/** Returns the share of its capacity that a shape answers in the second half of twenty timeouts. */
export async function capacityOf(build: Build, name: keyof typeof SHAPES, load: number, seed = 1) {
  const shape: Shape = SHAPES[name]
  const halfMs = 10 * WAIT_MS
  const { answeredAt } = await run(build, shape, load, 2 * halfMs, seed)
  const answered = answeredAt.filter((atMs) => atMs > halfMs && atMs <= 2 * halfMs).length
  return (answered * shape.calls * WORK_MS) / (SLOTS * halfMs)
}

/** Like `compare` of the workloads, for bursts that just fit a Nest service, or just do not. */
export async function compareNest(build: Build, seeds: readonly number[]) {
  const result = { kind: 'Nest on a pool', fitted: 0, harmed: [] as number[], without: 0, with: 0 }
  for (const seed of seeds) {
    const load = 2.3 + seededRandom(seed)()
    const plain = await run(build, nest(WAIT_MS), load, WAIT_MS / 2, seed, false)
    const shed = await run(build, nest(WAIT_MS), load, WAIT_MS / 2, seed)
    if (plain.failed === 0) {
      result.fitted++
      if (shed.failed > 0) result.harmed.push(seed)
    } else {
      result.without += plain.answeredAt.length
      result.with += shed.answeredAt.length
    }
  }
  return result
}
