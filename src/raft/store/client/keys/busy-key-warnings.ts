/** Names a key whose updates wait because it is busy. */
import type { Warn } from '../shared/store-access.ts'

/**
 * The delay at which a key counts as busy. It is far longer than the few attempts that an update
 * loses to writers who alternate.
 */
const CONFLICTS_MS = 5_000
/** Well below the usual timeout of 5 s, after which a call no longer waits. */
const BACKLOG_MS = 2_000
const TO_ONE_NODE = 'send its requests to one node with oneOf({ key })'
const CONFLICT_ADVICE = {
  update: `${TO_ONE_NODE} and call update there, or use one key per node, or use updateOnce on all nodes`,
  updateOnce: `${TO_ONE_NODE} and call updateOnce there`,
}

/** The warnings of one store handle, each of which appears once. */
export class BusyKeyWarnings {
  readonly #warn: Warn
  #hasWarnedOfConflicts = false
  #hasWarnedOfBacklog = false

  constructor(warn: Warn) {
    this.#warn = warn
  }

  /** For this long, other writers have changed the key between a call's read and its write. */
  onConflict(call: keyof typeof CONFLICT_ADVICE, key: string, conflictsMs: number): void {
    if (this.#hasWarnedOfConflicts || conflictsMs < CONFLICTS_MS) return
    this.#hasWarnedOfConflicts = true
    this.#warn(
      `an update of "${key}" has met conflicts for ${CONFLICTS_MS / 1_000} s, because other ` +
        `writers keep changing that key first: ${CONFLICT_ADVICE[call]}`,
    )
  }

  /** An `update` has waited this long behind others of its key that succeeded. */
  readonly onWaited = (key: string, waitedMs: number): void => {
    if (this.#hasWarnedOfBacklog || waitedMs < BACKLOG_MS) return
    this.#hasWarnedOfBacklog = true
    this.#warn(
      `an update of "${key}" has waited for ${BACKLOG_MS / 1_000} s behind other updates of that ` +
        'key, which run one at a time: use updateOnce, whose calls share a write',
    )
  }
}
