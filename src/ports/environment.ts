/** The environment port: time and randomness as arguments. */
import type { SchedulerLike } from 'rxjs'

/** Time and randomness: of the system in production, virtual and seeded in simulation. */
export interface Environment {
  /** Runs delayed work. */
  readonly scheduler: SchedulerLike
  /** Returns a uniform number in [0, 1). */
  random(): number
  /** Returns bytes that cannot be predicted. Default: made from `random`, for simulations. */
  randomBytes?(count: number): Uint8Array
  /** Returns milliseconds since any origin. The clock never goes back. */
  monotonicMs(): number
  /** Runs `work` after the current task, never at once: a microtask in production. */
  microtask(work: () => void): void
  /**
   * Runs `work` in a later task, after the timers and sockets that are due. Default: by `scheduler`
   * without a delay.
   */
  task?(work: () => void): void
  /** Warns of a mistake that no stream can report any more. Default: does nothing. */
  warn?(message: string): void
}

/** After this long in one task, timers and sockets have their turn. */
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
