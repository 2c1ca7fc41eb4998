/** Warns when updates are delayed by contention on a key. */
import type { Warn } from '../shared/store-access.ts'

/**
 * How long an update must keep conflicting before a warning. This is far longer than the few
 * attempts that it loses when writers take turns.
 */
const CONFLICTS_MS = 5_000
/** How long an update may be queued before a warning. Well below the usual call timeout of 5 s. */
const BACKLOG_MS = 2_000
const TO_ONE_NODE = 'send its requests to one node with oneOf({ key })'
const CONFLICT_ADVICE = {
  update: `${TO_ONE_NODE} and call update there, or use one key per node, or use updateOnce on all nodes`,
  updateOnce: `${TO_ONE_NODE} and call updateOnce there`,
}

/** The contention warnings of one store handle. Each is printed only once. */
export class BusyKeyWarnings {
  readonly #warn: Warn
  #hasWarnedOfConflicts = false
  #hasWarnedOfBacklog = false

  constructor(warn: Warn) {
    this.#warn = warn
  }

  /** Warns if a call's writes have conflicted with other writers for too long. */
  onConflict(call: keyof typeof CONFLICT_ADVICE, key: string, conflictsMs: number): void {
    if (this.#hasWarnedOfConflicts || conflictsMs < CONFLICTS_MS) return
    this.#hasWarnedOfConflicts = true
    this.#warn(
      `an update of "${key}" has met conflicts for ${CONFLICTS_MS / 1_000} s, because other ` +
        `writers keep changing that key first: ${CONFLICT_ADVICE[call]}`,
    )
  }

  /**
   * Warns if an `update` has been queued for too long behind successful updates of the same key.
   */
  readonly onWaited = (key: string, waitedMs: number): void => {
    if (this.#hasWarnedOfBacklog || waitedMs < BACKLOG_MS) return
    this.#hasWarnedOfBacklog = true
    this.#warn(
      `an update of "${key}" has waited for ${BACKLOG_MS / 1_000} s behind other updates of that ` +
        'key, which run one at a time: use updateOnce, whose calls share a write',
    )
  }
}
