/**
 * Creates and recognizes errors which mean that a node, or a durable state or log, has closed for
 * good, so retrying is pointless.
 */
import { ClusterError, isClusterError } from './cluster-error.ts'
import type { DeadLetter } from './dead-letter.ts'

/**
 * The errors created by `closedForGood`. The code `CLOSED` alone does not prove that an error is
 * final: a NestJS client reconnects after it, and an application may throw it too.
 */
const FINAL = new WeakSet<object>()

/** Creates a `CLOSED` error, and marks it as final. */
export function closedForGood(message: string): ClusterError {
  const error = new ClusterError('CLOSED', message)
  FINAL.add(error)
  return error
}

/**
 * Returns whether an error was caused by the closing of the local node, or of a durable state or
 * log.
 */
export function isClosedForGood(error: unknown): boolean {
  if (!isClusterError(error, 'NOT_DELIVERED', 'DELIVERY_UNKNOWN')) return FINAL.has(error as object)
  return (error.cause as Partial<DeadLetter> | undefined)?.reason === 'closed'
}
