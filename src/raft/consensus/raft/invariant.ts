/** Assertions that stop a replica before it spreads corruption. */

/** Thrown by `stepRaft`. The replica must take no further step. */
export class InvariantViolation extends Error {}

/** Thrown when a leader would overwrite entries that this replica knows to be committed. */
export class CommitConflict extends InvariantViolation {}

/** Throws a `CommitConflict` unless the committed entries are kept. */
export function protectCommitted(areKept: boolean): void {
  if (!areKept) throw new CommitConflict('committed entries must never be removed')
}

/** Throws an `InvariantViolation` unless the rule holds. */
export function invariant(holds: boolean, rule: string): asserts holds {
  if (!holds) throw new InvariantViolation(rule)
}
