/** Errors and types that describe a handler's failure on the serving node. */
import type { Envelope } from '../model/envelope.ts'

/**
 * The errors marked by `refusal`. An error code could not mark them, because a handler that has run
 * may throw any code.
 */
const REFUSALS = new WeakSet<object>()

/** Marks an error as a refusal, which means that the handler did not run. */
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
