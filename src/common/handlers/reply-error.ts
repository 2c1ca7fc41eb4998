/** The failures of handlers, as their own node sees them. */
import type { Envelope } from '../model/envelope.ts'

/** Not a code: a handler that has run may throw any code. */
const REFUSALS = new WeakSet<object>()

/** Marks an error as the reason why a handler has not run. */
export function refusal(error: Error): Error {
  REFUSALS.add(error)
  return error
}

/** Returns whether `refusal` has marked an error. */
export function isRefusal(error: unknown): boolean {
  return REFUSALS.has(error as object)
}

/** Returns the error for a request that does not match its schema. */
export function invalidRequest(issues: readonly string[]): Error {
  return Object.assign(new Error(issues.join('; ')), { code: 'REQUEST_INVALID' })
}

/** A request that got an error reply because its handler failed. */
export interface FailedReply<T> {
  readonly envelope: Envelope<T>
  readonly error: unknown
}
