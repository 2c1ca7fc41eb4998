/** Errors with a `code` for programs and a message for people. */
import { isError } from './built-ins.ts'

/** An error with the code of a system error, such as `EADDRINUSE`. */
export interface SystemError extends Error {
  readonly code?: string | undefined
  /**
   * Whether the listener closed the connection during the handshake without giving a reason. A real
   * refusal would give one.
   */
  readonly isHangUp?: boolean | undefined
}

/** Creates an error with a code. */
export function systemError<Code extends string>(
  code: Code,
  message: string,
): Error & { readonly code: Code } {
  return Object.assign(new Error(message), { code })
}

/** Converts any thrown value to an `Error`. */
export function toSystemError(thrown: unknown): SystemError {
  return isError(thrown) ? thrown : new Error(String(thrown))
}
