/** Stops a replica whose next step would spread damage. */

/** Thrown by `stepRaft`. The replica must take no further step. */
export class InvariantViolation extends Error {}

/** Throws an `InvariantViolation` unless the rule holds. */
export function invariant(holds: boolean, rule: string): asserts holds {
  if (!holds) throw new InvariantViolation(rule)
}
