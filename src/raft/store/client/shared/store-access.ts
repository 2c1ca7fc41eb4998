/**
 * The interface through which a store handle reads and writes, using a local or a remote replica.
 */
import type { ChangeBatch, StoreAnswer, StoreQuery } from '../../state/store-query.ts'
import {
  ClusterError,
  type ErrorCode,
  isClusterError,
} from '../../../../common/model/cluster-error.ts'
import { type MonoTypeOperatorFunction, type Observable, map, of, retry, throwError } from 'rxjs'
import type { Revision, StoreCommand, StoreResult } from '../../state/store-command.ts'
import { decodeValue } from '../../state/stored-value.ts'
import type { ReadOptions } from '../../../replication/replica.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Environment } from '../../../../common/ports/environment.ts'
import { servicesOf } from '../../../../common/ports/node-services.ts'
import { systemEnvironment } from '../../../../common/runtime/system.ts'

/** The consistency level of a read. See `ReadOptions`. */
export type ReadMode = NonNullable<ReadOptions['mode']>

/** One page of a query's result. All pages of a result have the same revision. */
export interface Page extends StoreAnswer {
  /** Reads the next page. Errors with `REVISION_COMPACTED` if the revision is no longer pinned. */
  readonly more?: Observable<Page> | undefined
  /** For a listing, whether the replica's state may be older than it was before a crash. */
  readonly mayBeStale?: boolean | undefined
  /** For a listing, the founding number of the replica's group. See `origin.ts`. */
  readonly founding?: number | undefined
}

/** A store handle's access to its Raft group. */
export interface StoreAccess {
  readonly group: string
  readonly commandBytesMax: number
  readonly warn: Warn
  /** The group's store version, as far as it is known. */
  readonly version: number
  /** Whether the store has filled its share of the leader's heap, as far as it is known. */
  readonly isFull: boolean
  /** The group's leader, as far as it is known. */
  readonly leader: Pid | undefined
  /**
   * Whether the group has been reached: the local replica has finished starting, or a remote member
   * has answered a write.
   */
  readonly hasContact: boolean
  /**
   * Emits when the group seems out of reach, as when no majority is connected. Emits immediately if
   * that is already so.
   */
  readonly outOfContact: Observable<unknown>
  /** Errors with the reason when the access has ended. */
  readonly ended: Observable<never>
  /**
   * Emits when a replica that served reads has diverged and begins a repair. Earlier reads may be
   * wrong.
   */
  readonly repaired: Observable<unknown>
  /** Proposes a command once, at the first subscription, and emits its result. */
  propose(command: StoreCommand): Observable<{ readonly result: StoreResult }>
  /** Like `propose`, but bypasses `maxPending` and the limit on commands in flight. */
  upkeep(command: StoreCommand): Observable<{ readonly result: StoreResult }>
  /** Runs the query at each subscription, and emits the first page. */
  read(query: StoreQuery, mode: ReadMode): Observable<Page>
  /**
   * Emits one batch of changes from revision `first` on, never splitting a command. The batch may
   * be empty, or include keys outside `prefixes`. Errors with `REVISION_COMPACTED` if changes are
   * missing.
   * @param wait whether to wait for a change if there is none yet
   */
  changes(prefixes: readonly string[], first: Revision, wait: boolean): Observable<ChangeBatch>
  /** Completes once the writes that have been proposed so far have ended. */
  untilAnswered(): Observable<never>
  /** Stops the jobs of `whileLeader` on the store's replica, and completes when they have ended. */
  stopJobs(): Observable<never>
  /** Tries to transfer leadership if the store's own replica is the leader, and then completes. */
  handOver(): Observable<unknown>
  /** Closes the access when subscribed to, and completes when it is closed. */
  close(): Observable<unknown>
}

/** Emits the value of a virtual key, or undefined if the member that answers does not have it. */
export function readVirtual<Value>(
  access: StoreAccess,
  key: string,
  mode: ReadMode = 'linearizable',
): Observable<Value | undefined> {
  const valueOf = ({ records: [record] }: Page): Value | undefined =>
    record?.value === undefined ? undefined : (decodeValue(record.value) as Value)
  return access.read({ type: 'get', key }, mode).pipe(map(valueOf))
}

/** Creates the error for a write that would make a full store grow. */
export function fullError(): ClusterError {
  const advice = 'give every replica a larger --max-old-space-size, or raise its maxStoreBytes'
  return new ClusterError('STORE_FULL', `the store is full: delete keys, ${advice}`)
}

const READ_AGAIN = 'read the current state again, or use watchAll, which does so automatically'

/** Creates the error for a watcher or listing whose revision is no longer available. */
export function compactedError(first: Revision): ClusterError {
  const message = `the changes since revision ${first} are no longer available: ${READ_AGAIN}`
  return new ClusterError('REVISION_COMPACTED', message)
}

/**
 * Creates the error for a watcher whose replica had diverged, so that its changes may have been
 * wrong.
 */
export function repairedError(): ClusterError {
  const what = 'a replica that served this watch had diverged from its group'
  return new ClusterError('REVISION_COMPACTED', `${what}: ${READ_AGAIN}`)
}

/** Creates the error of a call to a closed store. */
export function closedError(): ClusterError {
  return new ClusterError('CLOSED', 'the store is closed')
}

/**
 * Returns whether a single part of a batched request may have caused an error, so that the other
 * parts are worth retrying.
 */
export function isErrorOfPart(error: unknown): boolean {
  const codes = ['REVISION_COMPACTED', 'INVALID_ARGUMENT', 'REMOTE_ERROR', 'NOT_DELIVERED'] as const
  return isClusterError(error, ...codes)
}

/** Resubscribes after an error with this code. */
export function retryAfter<T>(code: ErrorCode): MonoTypeOperatorFunction<T> {
  const delay = (error: unknown): Observable<unknown> =>
    isClusterError(error, code) ? of(0) : throwError(() => error)
  return retry<T>({ delay })
}

/** Reports a problem that no subscriber can receive. */
export type Warn = (problem: string) => void

/** Returns the function that prints a store's warnings through its node. */
export function warnerOf(mailbox: object, group: string): Warn {
  const node: Pick<Environment, 'warn'> = { ...systemEnvironment, ...servicesOf(mailbox) }
  return (problem) => node.warn?.(`store ${JSON.stringify(group)}: ${problem}`)
}
