/** The operator `detectFailures`: the φ accrual failure detector. */
import { defer, merge, mergeMap, of, EMPTY, Observable, Subject, takeUntil, tap } from 'rxjs'
import type { OperatorFunction, SchedulerLike, Subscription } from 'rxjs'
import { ObserverClock } from './internal/observer-clock.ts'
import { HeartbeatHistory, type IntervalStats, phi } from './internal/phi.ts'
import {
  A_SCHEDULER,
  checkOptions,
  integerFrom,
  numberFrom,
} from '../common/model/check-arguments.ts'
import type { Envelope } from '../common/model/envelope.ts'
import type { Pid } from '../common/model/pid.ts'
import { scheduleAfter } from '../common/ports/long-timer.ts'
import { defaultScheduler } from '../common/runtime/system.ts'

const OPTIONS = {
  optional: {
    everyMs: numberFrom({ min: 1 }),
    threshold: numberFrom({ min: 0 }),
    window: integerFrom({ min: 1 }),
    minStdDevMs: numberFrom({ min: 0 }),
    acceptablePauseMs: numberFrom({ min: 0 }),
    firstIntervalMs: numberFrom({ min: 0 }),
    scheduler: A_SCHEDULER,
  },
}

/** Options for `detectFailures`. */
export interface FailureDetectorOptions {
  /** How often every peer is assessed, in milliseconds, up to `Infinity`. Default: 1,000. */
  readonly everyMs?: number | undefined
  /**
   * The φ at which a peer becomes a suspect. With a threshold of 1, one suspicion in 10 is wrong;
   * with 8, one in 100 million is. Default: 8.
   */
  readonly threshold?: number | undefined
  /**
   * How many intervals between heartbeats are remembered per peer: an integer of at least 1.
   * Default: 200.
   */
  readonly window?: number | undefined
  /**
   * The minimum standard deviation, in milliseconds. It keeps very regular heartbeats from making
   * the detector too sensitive. Default: 100.
   */
  readonly minStdDevMs?: number | undefined
  /** Extra time added to the expected interval to tolerate pauses, in milliseconds. Default: 0. */
  readonly acceptablePauseMs?: number | undefined
  /**
   * The interval to expect until a peer's second heartbeat has arrived, in milliseconds. Default:
   * 1,000.
   */
  readonly firstIntervalMs?: number | undefined
  /**
   * Schedules the assessments and measures intervals. Its clock must never jump, so avoid
   * `asyncScheduler`, which uses the wall clock. Default: a monotonic scheduler.
   */
  readonly scheduler?: SchedulerLike | undefined
}

/** An estimate of how likely it is that a peer has failed. */
export interface Suspicion {
  readonly pid: Pid
  /** −log10 of the probability that the peer's next heartbeat is merely late. */
  readonly phi: number
  readonly verdict: 'alive' | 'suspect'
}

interface PeerHistory {
  readonly heartbeats: HeartbeatHistory
  lastHeartbeatMs: number
  /** This process's total stall time at the peer's last heartbeat. */
  stalledMs: number
  /** Whether the last interval was over the threshold, and therefore not recorded. */
  wasOutage: boolean
  /** How many more heartbeats may arrive in a burst because the last gap delayed them. */
  delayedCount: number
  suspected: boolean
}

/**
 * After a gap, a heartbeat counts as part of a delayed burst if its interval is below this fraction
 * of the mean.
 */
const BURST_PART = 0.5
/**
 * How long to postpone an assessment after a stall, so that waiting heartbeats are read from the
 * sockets first.
 */
const READ_SOCKETS_MS = 50
/** The most times in a row that a stall may postpone an assessment. */
const POSTPONED_MAX = 3
/** How many turns of the event loop pass before a new suspicion, so that sockets are read first. */
const TURNS_BEFORE_SUSPICION = 4

/**
 * Turns heartbeats into suspicions: the longer a peer is silent, the higher its φ.
 *
 * ```ts usage
 * node.inbox
 *   .pipe(detectFailures({ threshold: 8 }), filter(({ verdict }) => verdict === 'suspect'))
 *   .subscribe(({ pid, phi }) => console.log(pid, phi))
 * ```
 *
 * ```marbles
 * # a peer with 5 ms heartbeats goes silent for 15 ms, then recovers
 * detectFailures everyMs=10 threshold=3 minStdDevMs=1 firstIntervalMs=5
 * source  a----a----a--------------a---|
 * a = 2: "beat"
 * ----
 * result  ----------A---------B----C---|
 * A = {"pid":2,"phi":0.3,"verdict":"alive"}
 * B = {"pid":2,"phi":6.5,"verdict":"suspect"}
 * C = {"pid":2,"phi":0,"verdict":"alive"}
 * ```
 *
 * This is the φ accrual failure detector (Hayashibara, Défago, Yared, Katayama: "The φ Accrual
 * Failure Detector", SRDS 2004). φ is −log10 of the probability that a heartbeat will still arrive
 * after this much silence, assuming normally distributed intervals.
 *
 * Every envelope counts as a heartbeat from its sender. Every `everyMs`, the operator emits one
 * suspicion for each peer that has sent a heartbeat. If a suspected peer sends again, an updated
 * suspicion is emitted immediately. A single interval over the threshold is treated as an outage
 * and is not recorded, but a second consecutive one is.
 *
 * Silence only counts while this process is running. If computation, garbage collection or
 * suspension delays an assessment by more than `minStdDevMs`, the delay is not counted, and
 * envelopes that arrived in the meantime are read first. Heartbeats that were held up and arrive in
 * one burst are not recorded either.
 *
 * The result completes and errors with its source. Until then it keeps up to `window` intervals for
 * every peer. To forget removed peers, use `groupByPeer(node.peers), mergeMap((group) =>
 * group.pipe(detectFailures()))`.
 *
 * @param options the threshold, and times in milliseconds
 * @see {@link heartbeat} produces the heartbeats.
 */
export function detectFailures(
  options: FailureDetectorOptions = {},
): OperatorFunction<Pick<Envelope, 'pid'>, Suspicion> {
  checkOptions('detectFailures', options, OPTIONS)
  const { everyMs = 1_000, threshold = 8, window = 200 } = options
  const { minStdDevMs = 100, acceptablePauseMs = 0, firstIntervalMs = 1_000 } = options
  const { scheduler = defaultScheduler } = options

  const expectedOf = ({ heartbeats }: PeerHistory): IntervalStats =>
    heartbeats.stats() ?? { meanMs: firstIntervalMs, stdDevMs: firstIntervalMs / 4 }
  const phiOf = (history: PeerHistory, clock: ObserverClock): number => {
    const { meanMs, stdDevMs } = expectedOf(history)
    const stalledMs = clock.stalledMs - history.stalledMs
    return phi(clock.nowMs() - history.lastHeartbeatMs - stalledMs, {
      meanMs: meanMs + acceptablePauseMs,
      stdDevMs: Math.max(stdDevMs, minStdDevMs),
    })
  }

  return (source) =>
    defer(() => {
      const clock = new ObserverClock(scheduler, minStdDevMs)
      const histories = new Map<Pid, PeerHistory>()
      const sourceCompleted = new Subject<void>()

      const assess = (pid: Pid, history: PeerHistory): Suspicion => {
        const level = phiOf(history, clock)
        history.suspected = level >= threshold
        return { pid, phi: level, verdict: history.suspected ? 'suspect' : 'alive' }
      }
      const onInterval = (history: PeerHistory, intervalMs: number): void => {
        const { meanMs } = expectedOf(history)
        const isStall = history.stalledMs !== clock.stalledMs
        history.wasOutage = !isStall && !history.wasOutage && phiOf(history, clock) >= threshold
        if (isStall || history.wasOutage) {
          history.delayedCount = Math.ceil(intervalMs / meanMs)
        } else if (history.delayedCount > 0 && intervalMs < meanMs * BURST_PART) {
          history.delayedCount--
        } else {
          history.delayedCount = 0
          history.heartbeats.add(intervalMs)
        }
      }
      const onHeartbeat = (pid: Pid): Suspicion | undefined => {
        clock.check()
        const lastHeartbeatMs = clock.nowMs()
        const { stalledMs } = clock
        const history = histories.get(pid)
        if (history === undefined) {
          histories.set(pid, {
            heartbeats: new HeartbeatHistory(window),
            lastHeartbeatMs,
            stalledMs,
            wasOutage: false,
            delayedCount: 0,
            suspected: false,
          })
          return undefined
        }
        onInterval(history, lastHeartbeatMs - history.lastHeartbeatMs)
        history.lastHeartbeatMs = lastHeartbeatMs
        history.stalledMs = stalledMs
        return history.suspected ? assess(pid, history) : undefined
      }
      const hasNewSuspect = (): boolean =>
        [...histories.values()].some(
          (history) => !history.suspected && phiOf(history, clock) >= threshold,
        )
      const assessments = new Observable<Suspicion>((subscriber) => {
        let pending: Subscription | undefined
        let postponedCount = 0
        let turnCount = 0
        const lookAgain = (delayMs: number): void => {
          clock.expect(delayMs)
          pending = scheduleAfter(scheduler, look, delayMs)
        }
        const look = (): void => {
          if (clock.check() && postponedCount < POSTPONED_MAX) {
            postponedCount++
            return lookAgain(Math.min(everyMs, READ_SOCKETS_MS))
          }
          // Wait a few event-loop turns before suspecting a peer, because timers can run before its
          // heartbeat is read from the socket.
          if (hasNewSuspect() && turnCount < TURNS_BEFORE_SUSPICION) {
            turnCount++
            return lookAgain(0)
          }
          postponedCount = 0
          turnCount = 0
          for (const [pid, history] of histories) subscriber.next(assess(pid, history))
          if (!subscriber.closed) lookAgain(everyMs)
        }
        subscriber.add(() => pending?.unsubscribe())
        lookAgain(everyMs)
      })
      return merge(
        assessments.pipe(takeUntil(sourceCompleted)),
        source.pipe(
          tap({ complete: () => sourceCompleted.next() }),
          mergeMap(({ pid }) => {
            const suspicion = onHeartbeat(pid)
            return suspicion === undefined ? EMPTY : of(suspicion)
          }),
        ),
      )
    })
}
