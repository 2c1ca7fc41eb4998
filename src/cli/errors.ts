/** Formats the error of a failed command, and returns the exit code for it. */
import { isError } from '../common/base/built-ins.ts'
import { ClusterError, type ErrorCode } from '../common/model/cluster-error.ts'
import { dirname } from 'node:path'
import { whenReleased } from '../common/files/windows.ts'
import { mkdirCommand } from './invocation.ts'
import { EXIT } from './exit-codes.ts'
import { chmod, chown, realpath, rename, rm, stat, writeFile } from 'node:fs/promises'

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

/**
 * Writes an output file of a command.
 * @throws CommandError with advice on what to do
 */
export async function writeOutput(path: string, text: string, mode?: number): Promise<void> {
  try {
    await writeFile(path, text, { mode })
  } catch (error) {
    throw new CommandError(`cannot write ${path}: ${writeProblem(path, error)}`, { cause: error })
  }
}

/**
 * Replaces a file atomically, by renaming a temporary file. Follows a symbolic link, and keeps the
 * mode and, if permitted, the owner.
 */
export async function replaceFile(path: string, text: string): Promise<void> {
  const target = await realpath(path).catch(() => path)
  const former = await stat(target).catch(() => undefined)
  const next = `${target}.${process.pid}.new`
  try {
    await writeOutput(next, text, former?.mode)
    if (former !== undefined) {
      await chmod(next, former.mode)
      await chown(next, former.uid, former.gid).catch(() =>
        console.error(`Warning: ${path} now belongs to you: check that the nodes can read it`),
      )
    }
    await whenReleased(() => rename(next, target))
  } finally {
    await rm(next, { force: true }).catch(() => undefined)
  }
}

function writeProblem(path: string, error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException
  switch (code) {
    case 'ENOENT':
      return `there is no directory ${dirname(path)}; create it first (${mkdirCommand(dirname(path))})`
    case 'EISDIR':
      return 'it is a directory; specify a file'
    case 'EACCES':
      return 'permission denied; choose a different path'
    default:
      return message
  }
}
