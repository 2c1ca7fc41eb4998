/** The errors of something that has closed for good, so that no retry can succeed. */
import { ClusterError, isClusterError } from './cluster-error.ts'
import type { DeadLetter } from './dead-letter.ts'

/** Not the code alone: a NestJS client reconnects after `CLOSED`, and an application may throw it. */
const FINAL = new WeakSet<object>()

/** Returns the error `CLOSED` of a node. */
export function closedForGood(message: string): ClusterError {
  const error = new ClusterError('CLOSED', message)
  FINAL.add(error)
  return error
}

/** Returns whether an error says that its own node has closed. */
export function isClosedForGood(error: unknown): boolean {
  if (!isClusterError(error, 'NOT_DELIVERED', 'DELIVERY_UNKNOWN')) return FINAL.has(error as object)
  return (error.cause as Partial<DeadLetter> | undefined)?.reason === 'closed'
}
