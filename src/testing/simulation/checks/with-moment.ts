/**
 * Adds the virtual time and the seed to the message of an error that was thrown in a simulation.
 */
import { isError } from '../../../common/base/built-ins.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { SimulationError } from './simulation-error.ts'
import { describeValue } from '../../../common/base/describe-value.ts'

/**
 * Appends ` (at 5 ms, seed 7)` to an error's message, unless it is there already. Returns the same
 * object, to preserve its type and what a test runner shows of it. A non-error, or an error that
 * cannot be changed, becomes the `cause` of a new error.
 */
export function withMoment(thrown: unknown, nowMs: number, seed: number): unknown {
  if (thrown instanceof SimulationError) return thrown
  const moment = ` (at ${nowMs} ms, seed ${seed})`
  if (isError(thrown) && addToMessage(thrown, moment)) return thrown
  const text = isError(thrown) ? thrown.message : `${describeValue(thrown)} was thrown`
  return new ClusterError('CHECK_FAILED', `${text}${moment}`, { cause: thrown })
}

/** Returns false if the message cannot be changed. */
function addToMessage(error: Error, moment: string): boolean {
  const { message, stack = '' } = error
  if (message.endsWith(moment)) return true
  try {
    error.message = `${message}${moment}`
    // Update the stack too, because it starts with the original message.
    if (message !== '') error.stack = stack.replace(message, () => error.message)
    return true
  } catch {
    return false
  }
}
