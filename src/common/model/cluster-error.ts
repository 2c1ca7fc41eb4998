/** The error class of the library. */

/** All the values that a `ClusterError`'s `code` can have. Codes are stable across versions. */
export const ERROR_CODES = [
  'INVALID_ARGUMENT',
  'CONFIG_UNREADABLE',
  'CONFIG_NOT_JSON',
  'CONFIG_INVALID',
  'PID_NOT_IN_CONFIG',
  'ADDRESS_IN_USE',
  'BIND_FAILED',
  'INSECURE_BIND',
  'INSECURE_CONNECT',
  'INSECURE_ADMIT',
  'KEY_FILE_UNREADABLE',
  'KEY_FILE_EXPOSED',
  'KEY_INVALID',
  'KEY_IS_PUBLIC',
  'KEY_MISMATCH',
  'CLUSTER_SECRET_INVALID',
  'CERTIFICATE_INVALID',
  'KEYS_MISSING',
  'KEYS_CONFLICT',
  'TRANSPORT_UNAVAILABLE',
  'DESCRIPTORS_EXHAUSTED',
  'PEER_INVALID',
  'PEER_ADDRESS_UNKNOWN',
  'DISCOVERY_FAILED',
  'NOT_ADMITTED',
  'NO_ANSWER',
  'NOT_DELIVERED',
  'DELIVERY_UNKNOWN',
  'REQUEST_TIMEOUT',
  'REMOTE_ERROR',
  'REPLY_INVALID',
  'PEER_DOWN',
  'NOT_SERVED',
  'KEY_MOVED',
  'QUORUM_UNREACHABLE',
  'BUFFER_FULL',
  'NOT_READY',
  'CLOSED',
  'STORAGE_LOCKED',
  'STORAGE_FOREIGN',
  'STORAGE_VERSION',
  'STORAGE_CORRUPT',
  'STORAGE_FAILED',
  'CHECK_FAILED',
  'FAULT_INVALID',
  'PLAN_INVALID',
  'NONDETERMINISTIC',
  'RXJS_UNSUPPORTED',
  'RECORDING_INVALID',
  'OVERLOADED',
  'COMMAND_FAILED',
  'PROPOSAL_UNKNOWN',
  'SNAPSHOT_FAILED',
  'CHANGE_INVALID',
  'CHANGE_IN_PROGRESS',
  'CHANGE_FAILED',
  'TRANSFER_FAILED',
  'REPLICA_REMOVED',
  'INVARIANT_VIOLATED',
  'STORE_FULL',
  'GROUP_REPLACED',
  'BACKUP_INVALID',
  'RESTORE_FAILED',
  'VALUE_INVALID',
  'REVISION_COMPACTED',
  'LEASE_LOST',
  'LOCK_LOST',
  'LOCK_BUSY',
] as const

/** The stable code of an error. */
export type ErrorCode = (typeof ERROR_CODES)[number]

/**
 * A global symbol that marks a `ClusterError`, so that it is recognized across several copies of
 * this package, where `instanceof` fails.
 */
const IS_CLUSTER_ERROR = Symbol.for('rx-cluster.ClusterError')

/** Optional details for a `ClusterError`. */
export interface ErrorDetails {
  /** The error that caused this one. */
  readonly cause?: unknown
  /** The individual problems, for errors that can have more than one. */
  readonly issues?: readonly string[] | undefined
}

/**
 * The type of all errors that the library itself creates. The message says what to do, and
 * `docs/reference/errors.md` describes each code. Any function that is called with an invalid
 * argument fails with the code `INVALID_ARGUMENT`.
 *
 * As with Node.js errors, the string form and the stack trace begin with the code: `ClusterError
 * [REQUEST_TIMEOUT]: no reply from peer 2 within 300 ms`.
 */
export class ClusterError extends Error {
  declare readonly name: string
  readonly code: ErrorCode
  /**
   * The individual problems, such as `peers[0].pid: expected an integer, got "a"`. Empty if the
   * error has no such list.
   */
  readonly issues: readonly string[]
  /**
   * The name of the request or stream that failed. It is absent on `CLOSED`, and on errors that do
   * not come from a call.
   */
  declare readonly service?: string | undefined

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = code
    this.issues = details.issues ?? []
    // Put the code into the stack trace's first line, which V8 builds from `name`. Other engines
    // lack `captureStackTrace`.
    if (typeof Error.captureStackTrace !== 'function') return
    const name = `${this.name} [${code}]`
    Object.defineProperty(this, 'name', { value: name, configurable: true })
    Error.captureStackTrace(this, new.target)
    // Read `stack` now, so that V8 formats it while the temporary name is set.
    void this.stack
    Reflect.deleteProperty(this, 'name')
  }

  override toString(): string {
    return `${this.name} [${this.code}]: ${this.message}`
  }
}

// Set `name` on the prototype, so that it is not an own property, as with built-in errors.
nameErrors(ClusterError, 'ClusterError')

// Put the marker on the prototype, so that it does not show when an error is logged.
Object.defineProperty(ClusterError.prototype, IS_CLUSTER_ERROR, { value: true })

/**
 * Sets `service` on a call's error. `CLOSED` errors are skipped, because many calls may share one.
 */
export function withService<E>(error: E, service: string): E {
  const isOwn = isClusterError(error) && error.code !== 'CLOSED'
  return isOwn ? Object.assign(error, { service }) : error
}

/** Sets the `name` of the errors of a class. */
export function nameErrors(of: { readonly prototype: Error }, name: string): void {
  Object.defineProperty(of.prototype, 'name', { value: name, configurable: true, writable: true })
}

/**
 * A `ClusterError` with one of these codes. The class itself has no type parameter, because
 * TypeScript would infer it as `any` after `instanceof`.
 */
export type ClusterErrorWith<Code extends ErrorCode> = ClusterError & { readonly code: Code }

/**
 * Returns whether a value is a `ClusterError`. If codes are given, the error must also have one of
 * them.
 *
 *     if (isClusterError(error, 'NOT_DELIVERED', 'CLOSED')) retry()
 *
 * Unlike `instanceof`, this also recognizes errors from a different copy of this package in the
 * same process, such as a copy installed by a dependency.
 */
export function isClusterError<Code extends ErrorCode = ErrorCode>(
  error: unknown,
  ...codes: readonly Code[]
): error is ClusterErrorWith<Code> {
  if (typeof error !== 'object' || error === null || !(IS_CLUSTER_ERROR in error)) return false
  return codes.length === 0 || codes.some((code) => code === (error as { code?: unknown }).code)
}
