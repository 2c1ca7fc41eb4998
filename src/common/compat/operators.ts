/** Backward compatibility for the old positional arguments of operators. */
import type { SchedulerLike } from 'rxjs'
import type { Random } from '../base/seeded-random.ts'
import { has } from './names.ts'

/** @deprecated Use the `random` and `scheduler` options. */
export type FormerTiming = [random?: Random | undefined, scheduler?: SchedulerLike | undefined]

export function withTiming<T>(options: T, random: unknown, scheduler: unknown): T {
  return random === undefined && scheduler === undefined
    ? options
    : { random, scheduler, ...options }
}

export interface FormerFailures<Failure> {
  /** @deprecated Pass the observer as the `failed` option. */
  readonly next?: ((failure: Failure) => void) | undefined
}

export function currentReplyOptions<T>(options: T): T {
  return has(options, 'next') ? ({ failed: options } as T) : options
}
