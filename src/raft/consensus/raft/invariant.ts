/** Stops a replica whose next step would spread damage. */

/** Thrown by `stepRaft`. The replica must take no further step. */
export class InvariantViolation extends Error {}

/** A leader would replace entries that this replica knows as committed. */
export class CommitConflict extends InvariantViolation {}

/** Throws a `CommitConflict` unless the committed entries stay. */
export function protectCommitted(areKept: boolean): void {
  if (!areKept) throw new CommitConflict('committed entries must never be removed')
}

/** Throws an `InvariantViolation` unless the rule holds. */
export function invariant(holds: boolean, rule: string): asserts holds {
  if (!holds) throw new InvariantViolation(rule)
}
