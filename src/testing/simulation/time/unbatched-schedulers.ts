/**
 * Turns off batching in RxJS's `asapScheduler` and `animationFrameScheduler`.
 *
 * They run all actions in one batch, as the process that scheduled the first one. In a simulation,
 * that process may be paused or dead, so each action must run separately.
 */
import type { Replacements } from './replacements.ts'

/** The members of an RxJS scheduler that this file uses. Some are not public API. */
export interface BatchingScheduler {
  readonly actions: { readonly id?: unknown; readonly closed: boolean }[]
  _scheduled: unknown
  flush(action: unknown): void
}

const NOOP = (): void => {}

/**
 * Disables batching in these schedulers. Actions that were scheduled earlier stay queued meanwhile.
 */
export function stopBatching(
  schedulers: readonly BatchingScheduler[],
  replacements: Replacements,
): void {
  const unset = { configurable: true, enumerable: true, get: () => undefined, set: NOOP }
  for (const scheduler of schedulers) replacements.define(scheduler, '_scheduled', unset)
}

/**
 * Dequeues the action that `scheduler` is currently scheduling, and returns a function that runs
 * only that action. Returns undefined if the provider was called by something else.
 */
export function soleAction(scheduler: BatchingScheduler): (() => void) | undefined {
  const { actions } = scheduler
  const action = actions.at(-1)
  // An action that already has an id was scheduled earlier, not by this call.
  if (action === undefined || (action.id !== undefined && action.id !== null)) return undefined
  actions.pop()
  return () => {
    if (!action.closed) scheduler.flush(action)
  }
}
