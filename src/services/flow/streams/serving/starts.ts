/**
 * Starts a node's handlers as time allows, and sheds the calls that wait too long.
 *
 * All handlers share one thread. If each call started as it arrived, a burst would keep timers and
 * sockets waiting, and peers would take the node for dead. So calls wait here, and start in time
 * slices. But a single queue would let one caller delay all others, and under overload every call
 * would start just as its caller gives up. So each caller has its own queue (a lane), the lanes are
 * served round-robin, and stale calls are shed in favour of fresh ones. `shedding.ts` decides what
 * is stale, and `intake.ts` when the sockets must be read first.
 *
 *     push ──► a lane, or the retries ──► its turn ──┬──► start ──► ended
 *                                                    ├──► shed
 *                                                    └──► held, until `release` queues it again
 */
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import { type Environment, TASK_MS_MAX } from '../../../../common/ports/environment.ts'
import {
  STARTS_PER_SLICE,
  LOOP_TURN_MS_MAX,
  sliceMsAfter,
} from '../../../../common/ports/facilities/extra-time.ts'
import type { TimeSlicer } from '../../time-slicer.ts'
import {
  type Ending,
  OVERTAKES_MAX,
  REFUSALS_PER_ARRIVAL,
  type Shedding,
  isLongWait,
  isOverloaded,
  isStale,
  learn,
} from '../shedding/shedding.ts'
import { Intake } from './intake.ts'
import type { ServedStream } from './served-stream.ts'

/**
 * The most delayed calls to remember per caller, in case a `cancel` crosses the reply. Covers a
 * round trip of 100 ms at 2,500 calls per second.
 */
const LATE_MAX = 256

/**
 * The time that a call has left, measured from its arrival so that hosts need not compare clocks.
 */
export interface Budget {
  readonly ms: number
  readonly isRetry: boolean
  readonly service: { shedding: Shedding }
}

/** A call that has been given a concurrency slot, and is queued to start. */
export interface Start {
  readonly stream: ServedStream
  readonly lane: Lane
  readonly arrivedMs: number
  /** The call's time limit. Undefined if the call must not be shed. */
  readonly budget: Budget | undefined
  /** When the handler was called. Set only if the call has a `budget`. */
  startMs: number | undefined
  /**
   * The estimated time that the call waited unread in its socket. Used only if the call runs out of
   * time.
   */
  unreadMs: number
  /**
   * Returns whether the call must not start yet, because the node is recovering from a stall or an
   * outage.
   */
  isHeld?(nowMs: number): boolean
  run(): void
  shed(waitedMs: number): void
}

/** A call that has started after a long wait. */
interface LateStart {
  readonly budget: Budget
  readonly waitedMs: number
  readonly startMs: number
  endMs: number | undefined
}

type Queue = RingQueue<Start>

/** The queue of one caller's calls. */
export class Lane {
  /**
   * The calls that have not started, in arrival order. Retries have a separate queue in `Starts`.
   */
  readonly waiting: Queue = new RingQueue()
  /**
   * The latest calls that started after a long wait, keyed by id. Only a later `cancel` reveals
   * that such a call timed out.
   */
  readonly late: Map<number, LateStart>

  /**
   * @param sibling the same caller's lane in another `Starts`. The two share `late`, because a
   *   `cancel` identifies only the call
   */
  constructor(sibling?: Lane) {
    this.late = sibling?.late ?? new Map()
  }
}

/**
 * Starts calls round-robin by caller, so a caller that sends too much loses only its own calls. The
 * invariants documented on the fields hold between tasks.
 */
export class Starts {
  readonly #environment: Environment
  readonly #slicer: TimeSlicer
  readonly #intake: Intake
  readonly #hasRoom: (() => boolean) | undefined
  /** The callers' queues, in round-robin order. Invariant: none is empty or listed twice. */
  readonly #queues = new RingQueue<Queue>()
  /**
   * The retries of shed or timed-out calls, from all callers. They start last, because they would
   * otherwise prolong an overload.
   */
  readonly #retries: Queue = new RingQueue()
  /** The calls taken out of their queues because `isHeld` returned true, in order. */
  readonly #held: Start[] = []
  /**
   * How many calls have started ahead of the next waiting retry. Invariant: at most
   * `OVERTAKES_MAX`.
   */
  #overtakes = 0
  /**
   * How many more calls that have waited too long may be refused in favour of newer calls.
   * Invariant: 0 unless `#isBusy`.
   */
  #refusals = 0
  /**
   * Whether `#run` is running, scheduled, or waiting for `wake`. Invariant: true exactly while
   * calls wait.
   */
  #isBusy = false
  /**
   * Whether `hasRoom` returned false, so that calls wait for `wake`. Invariant: implies `#isBusy`.
   */
  #isFull = false
  /**
   * When `#run` last ended with calls still waiting. `#extra` is how many calls it may start beyond
   * its time slice.
   */
  #deferredMs = 0
  #extra = 0

  /**
   * @param hasRoom an additional condition for starting a call. Call `wake` when it may have become
   *   true
   */
  constructor(environment: Environment, slicer: TimeSlicer, hasRoom?: () => boolean) {
    this.#hasRoom = hasRoom
    this.#environment = environment
    this.#slicer = slicer
    this.#intake = new Intake(environment)
  }

  push(start: Start): void {
    const { arrivedMs } = start
    const queue = this.#enqueue(start)
    start.unreadMs = this.#intake.arrived(arrivedMs)
    if (!this.#isBusy) this.#run(start)
    else if (isOfOverloaded(start, arrivedMs)) {
      // Shed only if a queued call has waited long, so that calls of one burst never shed each
      // other.
      const isBehind = [queue, this.#nextQueue()].some((one) =>
        hasWaitedLong(one?.at(0), arrivedMs),
      )
      if (isBehind) this.#refusals += REFUSALS_PER_ARRIVAL
    }
    // Run the queue even if all handlers hang, so that ended calls are removed from it.
    this.wake()
  }

  wake(): void {
    if (!this.#isFull) return
    this.#isFull = false
    this.#environment.microtask(() => this.#run(undefined))
  }

  /** Puts the held calls back in their queues, ahead of the calls that arrived later. */
  release(): void {
    if (this.#held.length === 0) return
    const later = [...this.#queues.drain(), this.#retries].flatMap((queue) => queue.drain())
    for (const start of [...this.#held.splice(0), ...later]) this.#enqueue(start)
    if (this.#isBusy) return this.wake()
    this.#isBusy = true
    this.#slicer.defer(() => this.#run(undefined))
  }

  /** Records that a handler has settled, or that its call ended before it started. */
  ended({ stream, lane, arrivedMs, budget, startMs }: Start, nowMs: number): void {
    if (budget === undefined || startMs === undefined) return
    this.#intake.settled(startMs, nowMs)
    if (stream.outcome === 'cancelled') return
    const late = lane.late.get(stream.setup.id)
    if (late !== undefined) late.endMs = nowMs
    note('answered', { budget, waitedMs: startMs - arrivedMs, startMs, endMs: nowMs }, nowMs)
  }

  /**
   * Records a caller's `cancel` as a possible timeout. After a blocking handler, the `cancel` is
   * read only once the reply has been sent.
   */
  cancelled(lane: Lane, id: number, reason: unknown): void {
    const late = lane.late.get(id)
    if (late === undefined || (reason !== 'timed-out' && reason !== 'left')) return
    lane.late.delete(id)
    note(reason, late, this.#environment.monotonicMs())
  }

  /** For tests: describes each field invariant that is violated. */
  *violations(): Iterable<string> {
    const queues = Array.from({ length: this.#queues.length }, (_, at) => this.#queues.at(at))
    if (queues.some((queue) => queue?.length === 0)) yield 'an empty lane waits for a turn'
    if (new Set(queues).size < queues.length) yield 'a lane has two turns'
    if (this.#overtakes > OVERTAKES_MAX) yield 'a retry has missed its turn'
    const hasCalls = this.#nextQueue() !== undefined
    if (hasCalls && !this.#isBusy) yield 'a call waits, but no run is due'
    if (!hasCalls && this.#isBusy) yield 'it is busy while no call waits'
    if (!this.#isBusy && this.#refusals > 0) yield 'it keeps refusals while no call waits'
    if (!this.#isBusy && this.#isFull) yield 'it waits for room while no call waits'
  }

  /**
   * Resumes starting calls in a later turn of the event loop. If other work makes turns rare, one
   * time slice per turn would starve cheap handlers. So under a backlog, the starts allowed in the
   * first slice double with each turn. Any further slices in the same turn have the usual limits.
   */
  readonly #resume = (): void => {
    const nowMs = this.#environment.monotonicMs()
    const turnMs = nowMs - this.#deferredMs
    if (this.#slicer.thread.isExtra(turnMs)) return this.#run(undefined)
    if (turnMs <= TASK_MS_MAX || turnMs > LOOP_TURN_MS_MAX || this.#intake.isBlocking)
      this.#extra = 0
    else this.#extra ||= STARTS_PER_SLICE
    this.#run(undefined, nowMs + sliceMsAfter(turnMs))
  }

  /**
   * Starts waiting calls while time allows.
   * @param arrived a call that has just arrived, and so has not waited
   */
  #run(arrived: Start | undefined, extraUntilMs = -Infinity): void {
    let extra = 0
    let hasStarted = false
    this.#isBusy = true
    let mustRead = false
    try {
      for (let queue = this.#nextQueue(); queue !== undefined; queue = this.#nextQueue()) {
        const start = queue.at(0) as Start
        const nowMs = start !== arrived ? this.#environment.monotonicMs() : start.arrivedMs
        if (hasExpired(start, nowMs) || this.#givesWay(queue, nowMs))
          start.shed(nowMs - start.arrivedMs)
        const isHeld = start.stream.isRunning && start.isHeld?.(nowMs) === true
        if (isHeld) this.#held.push(start)
        if (isHeld || !start.stream.isRunning) {
          queue.shift()
          if (queue.length === 0 && queue !== this.#retries) this.#queues.shift()
          continue
        }
        this.#isFull = this.#hasRoom?.() === false
        if (this.#isFull) break
        const hasTime = hasStarted && nowMs < extraUntilMs
        mustRead = !hasTime && start.budget !== undefined && this.#intake.isDue(nowMs)
        if (mustRead) break
        if (!this.#slicer.begin()) {
          if (extra >= this.#extra || nowMs >= extraUntilMs) break
          extra++
        }
        this.#dequeue(queue)
        this.#start(start, nowMs)
        hasStarted = true
        // Under overload, start blocking async handlers one at a time. Started together, they would
        // queue as microtasks, where none can be shed and no reply is sent until the last has run.
        const isUrgent = isOfOverloaded(start, nowMs) || hasWaitedLong(start, nowMs)
        if (this.#intake.isBlocking && isUrgent) break
      }
    } finally {
      this.#isBusy = this.#nextQueue() !== undefined
      if (extra === this.#extra) this.#extra *= 2
      if (this.#isBusy) this.#deferredMs = this.#environment.monotonicMs()
      else this.#refusals = 0
      if (mustRead) this.#intake.whenRead(this.#resume)
      else if (this.#isBusy && !this.#isFull) this.#slicer.defer(this.#resume)
    }
  }

  #enqueue(start: Start): Queue {
    const queue = start.budget?.isRetry === true ? this.#retries : start.lane.waiting
    if (queue.length === 0 && queue !== this.#retries) this.#queues.push(queue)
    queue.push(start)
    return queue
  }

  #nextQueue(): Queue | undefined {
    const isDue = this.#queues.length === 0 || this.#overtakes >= OVERTAKES_MAX
    return isDue && this.#retries.length > 0 ? this.#retries : this.#queues.at(0)
  }

  #dequeue(queue: Queue): void {
    queue.shift()
    const retries = this.#retries
    this.#overtakes = queue === retries || retries.length === 0 ? 0 : this.#overtakes + 1
    if (queue === retries) return
    this.#queues.shift()
    if (queue.length > 0) this.#queues.push(queue)
  }

  #start(start: Start, nowMs: number): void {
    const { stream, lane, budget, arrivedMs } = start
    if (budget !== undefined) {
      start.startMs = nowMs
      const waitedMs = Math.min(budget.ms, nowMs - arrivedMs + start.unreadMs)
      if (isLongWait(waitedMs, budget.ms)) {
        lane.late.set(stream.setup.id, { budget, waitedMs, startMs: nowMs, endMs: undefined })
        if (lane.late.size > LATE_MAX) lane.late.delete(lane.late.keys().next().value as number)
      }
    }
    start.run()
    if (stream.hasSettled) this.#slicer.refund()
    this.#slicer.spend()
    this.#intake.returned(nowMs, this.#slicer.spentMs, budget !== undefined && !stream.hasSettled)
  }

  /**
   * Returns whether to shed a queue's first call, because it is stale and a fresh call waits behind
   * it. If so, decrements `#refusals`.
   */
  #givesWay(queue: Queue, nowMs: number): boolean {
    if (this.#refusals === 0 || stateOf(queue.at(0), nowMs) !== 'stale') return false
    const rivals = [queue, this.#queues.at(this.#queues.length - 1) ?? queue]
    if (!rivals.some((one) => stateOf(one.at(one.length - 1), nowMs) === 'fresh')) return false
    this.#refusals--
    return true
  }
}

function isOfOverloaded({ budget }: Start, nowMs: number): boolean {
  return budget !== undefined && isOverloaded(budget.service.shedding, nowMs)
}

function hasWaitedLong(start: Start | undefined, nowMs: number): boolean {
  return start?.budget !== undefined && isLongWait(nowMs - start.arrivedMs, start.budget.ms)
}

function stateOf(start: Start | undefined, nowMs: number): 'fresh' | 'stale' | 'gone' {
  if (start?.stream.isRunning !== true) return 'gone'
  const { budget, arrivedMs } = start
  return budget && isStale(budget.service.shedding, nowMs - arrivedMs, budget.ms, nowMs)
    ? 'stale'
    : 'fresh'
}

/**
 * Returns whether a queued stream is past its deadline. The provider must check this for NestJS
 * calls: they are accepted while still queued, which stops the caller's timer.
 */
function hasExpired({ stream, budget, arrivedMs }: Start, nowMs: number): boolean {
  if (budget === undefined || stream.setup.kind !== 'stream') return false
  return stream.isRunning && nowMs - arrivedMs > budget.ms
}

function note(type: Ending['type'], call: LateStart, nowMs: number): void {
  const { budget, waitedMs, startMs, endMs = nowMs } = call
  const ending = { type, timeoutMs: budget.ms, waitedMs, ranMs: endMs - startMs }
  budget.service.shedding = learn(budget.service.shedding, ending, nowMs)
}
