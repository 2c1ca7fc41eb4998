/** Calls a handler of the node so that its error does not end the loop that reads a socket. */
import { runtime } from '../../../common/runtime/runtime.ts'

/**
 * Calls `callback`. If it throws, the error is rethrown in a later task, as an uncaught exception.
 */
export function callHandler(callback: () => void): void {
  try {
    callback()
  } catch (error) {
    runtime.setImmediate(() => {
      throw error
    })
  }
}
