/** Formats the error of a failed command, and returns the exit code for it. */
import { isError } from '../common/base/built-ins.ts'
import { ClusterError, type ErrorCode } from '../common/model/cluster-error.ts'
import { EXIT } from './exit-codes.ts'

const EXIT_CODES: Partial<Record<ErrorCode, number>> = {
  CONFIG_UNREADABLE: EXIT.config,
  CONFIG_NOT_JSON: EXIT.config,
  CONFIG_INVALID: EXIT.config,
  PID_NOT_IN_CONFIG: EXIT.config,
  RECORDING_INVALID: EXIT.config,
  ADDRESS_IN_USE: EXIT.address,
  BIND_FAILED: EXIT.address,
  INSECURE_BIND: EXIT.address,
  INSECURE_CONNECT: EXIT.address,
  INSECURE_ADMIT: EXIT.address,
  KEY_FILE_UNREADABLE: EXIT.config,
  KEY_FILE_EXPOSED: EXIT.config,
  KEY_INVALID: EXIT.config,
  KEY_IS_PUBLIC: EXIT.config,
  KEY_MISMATCH: EXIT.config,
  CLUSTER_SECRET_INVALID: EXIT.config,
  CERTIFICATE_INVALID: EXIT.config,
  KEYS_MISSING: EXIT.config,
  KEYS_CONFLICT: EXIT.config,
}

/** A failure that is not a bug: its message alone is printed, without a stack. */
export class CommandError extends Error {
  override readonly name = 'CommandError'
}

/** An invalid command line, such as one with conflicting options. */
export class UsageError extends CommandError {}

/** Returns the exit code for an error. */
export function exitCodeOf(error: unknown): number {
  if (error instanceof UsageError) return EXIT.usage
  return error instanceof ClusterError ? (EXIT_CODES[error.code] ?? EXIT.failed) : EXIT.failed
}

/** Formats an error for stderr. An unexpected error keeps its stack, to be reported as a bug. */
export function describeError(error: unknown): string {
  if (error instanceof CommandError) return error.message
  if (lacksDescriptors(error)) {
    return `the file descriptor limit is too low: run \`ulimit -n 1024\` first (${error.message})`
  }
  if (!(error instanceof ClusterError)) {
    return isError(error) ? (error.stack ?? error.message) : String(error)
  }
  // For `INVALID_ARGUMENT`, the first line of the message already includes the issues.
  if (error.issues.length === 0 || error.code === 'INVALID_ARGUMENT')
    return `${error.code}: ${error.message}`
  const [summary = error.message] = error.message.split('\n')
  return [`${error.code}: ${summary}`, ...error.issues.map((issue) => `  ${issue}`)].join('\n')
}

/**
 * Returns whether file descriptors ran out. A low limit fails a command as it loads, because
 * Node.js opens many modules at once.
 */
function lacksDescriptors(error: unknown): error is Error {
  if (!isError(error)) return false
  const { code } = error as NodeJS.ErrnoException
  return code === 'EMFILE' || code === 'ENFILE'
}
