/** The interface through which time and randomness are injected, so that tests can replace them. */
import type { SchedulerLike } from 'rxjs'
import type { DeadReason } from '../model/dead-letter.ts'

/**
 * The source of time and randomness. It uses the system's clock and randomness in production, and
 * virtual time and seeded randomness in a simulation.
 */
export interface Environment {
  /** Runs delayed work. */
  readonly scheduler: SchedulerLike
  /** Returns a uniformly distributed number in [0, 1). */
  random(): number
  /**
   * Returns unpredictable bytes. If omitted, the bytes are derived from `random`, which is only
   * suitable for simulations.
   */
  randomBytes?(count: number): Uint8Array
  /** Returns the milliseconds since an arbitrary origin. The clock never goes backwards. */
  monotonicMs(): number
  /** @internal Runs `work` at the end of the current task, after all its microtasks. */
  atTaskEnd?(work: () => void): void
  /**
   * @internal How much a link's long timer may be delayed, so that several timers fire together.
   *   Default: 0.
   */
  readonly timerSlackMs?: number
  /** Runs `work` after the current task, never synchronously. In production this is a microtask. */
  microtask(work: () => void): void
  /**
   * Runs `work` in a later task, after any due timers and pending socket I/O. By default,
   * `scheduler` is used with no delay.
   */
  task?(work: () => void): void
  /**
   * @internal Runs `work` after a delay, on a timer that does not keep the process alive. By
   *   default, `work` never runs.
   */
  idleTimer?(work: () => void, delayMs: number): void
  /**
   * Warns about a mistake that can no longer be reported through a stream. Default: does nothing.
   */
  warn?(message: string): void
  /** @internal Extra advice to append to the warning about an envelope sent on a closed node. */
  readonly lateSendAdvice?: string | undefined
  /**
   * @internal Returns whether a test expects dead letters with this reason, so that no warning is
   *   needed.
   */
  expectsDeadLetter?(reason: DeadReason): boolean
}

/**
 * How long one task may work before it yields to the event loop, so that timers and sockets can
 * run.
 */
export const TASK_MS_MAX = 5

/** Runs `work` in a later task of an environment. */
export function runTask(
  environment: Pick<Environment, 'scheduler' | 'task'>,
  work: () => void,
): void {
  if (environment.task === undefined) environment.scheduler.schedule(work)
  else environment.task(work)
}

/** Returns `count` random bytes of an environment. */
export function randomBytes(
  environment: Pick<Environment, 'random' | 'randomBytes'>,
  count: number,
): Uint8Array {
  if (environment.randomBytes !== undefined) return environment.randomBytes(count)
  return Uint8Array.from({ length: count }, () => Math.floor(environment.random() * 256))
}
