/** What a store reads and writes through: the replica of this process, or those of others. */
import type { ChangeBatch, StoreAnswer, StoreQuery } from '../../state/store-query.ts'
import {
  ClusterError,
  type ErrorCode,
  isClusterError,
} from '../../../../common/model/cluster-error.ts'
import { type MonoTypeOperatorFunction, type Observable, of, retry, throwError } from 'rxjs'
import type { Revision, StoreCommand, StoreResult } from '../../state/store-command.ts'
import type { ReadOptions } from '../../../replication/replica.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Environment } from '../../../../common/ports/environment.ts'
import { servicesOf } from '../../../../common/ports/node-services.ts'
import { systemEnvironment } from '../../../../common/runtime/system.ts'

/** How current an answer must be: see `ReadOptions`. */
export type ReadMode = NonNullable<ReadOptions['mode']>

/** Part of an answer. All of its pages have the same revision. */
export interface Page extends StoreAnswer {
  /** Reads the next page. Errors with `REVISION_COMPACTED` if the revision is no longer pinned. */
  readonly more?: Observable<Page> | undefined
  /** Of a listing: whether its replica may have had a later state before a crash. */
  readonly mayBeStale?: boolean | undefined
}

/** The group behind a store. */
export interface StoreAccess {
  readonly group: string
  readonly commandBytesMax: number
  readonly warn: Warn
  /** The group's store version, as far as it is known. */
  readonly version: number
  /** The group's leader, as far as it is known. */
  readonly leader: Pid | undefined
  /** False while no command can have reached the group. */
  readonly hasContact: boolean
  /** Emits when no majority of the group is known to be within reach, or at once if that is so. */
  readonly outOfContact: Observable<unknown>
  /** Errors with the reason when the access has ended. */
  readonly ended: Observable<never>
  /** Emits when a replica that was read is being repaired: what was read before may be wrong. */
  readonly repaired: Observable<unknown>
  /** Proposes a command once, at the first subscription, and emits its result. */
  propose(command: StoreCommand): Observable<{ readonly result: StoreResult }>
  /** Like `propose`, but does not compete with users' writes. */
  upkeep(command: StoreCommand): Observable<{ readonly result: StoreResult }>
  /** Asks at each subscription, and emits the first page. */
  read(query: StoreQuery, mode: ReadMode): Observable<Page>
  /**
   * Emits one batch of whole commands from a revision on. It may be empty, or have other keys too.
   * Errors with `REVISION_COMPACTED` if changes are missing.
   *
   * @param wait whether to wait for a change if there is none yet
   */
  changes(prefixes: readonly string[], first: Revision, wait: boolean): Observable<ChangeBatch>
  /** Completes once the writes that have been proposed so far have ended. */
  untilAnswered(): Observable<never>
  /** Stops the jobs of `whileLeader` on the store's replica, and completes when they have ended. */
  stopJobs(): Observable<never>
  /** Completes once the group can carry on without this node. */
  handOver(): Observable<unknown>
  /** Closes at subscription, and completes when that is done. */
  close(): Observable<unknown>
}

const READ_AGAIN = 'read the current state again, or use watchAll, which does so automatically'

/** Creates the error of a watcher that has fallen too far behind. */
export function compactedError(first: Revision): ClusterError {
  const message = `the changes since revision ${first} are no longer available: ${READ_AGAIN}`
  return new ClusterError('REVISION_COMPACTED', message)
}

/** Creates the error of a watcher whose changes may have been wrong. */
export function repairedError(): ClusterError {
  const what = 'a replica that served this watch had diverged from its group'
  return new ClusterError('REVISION_COMPACTED', `${what}: ${READ_AGAIN}`)
}

/** Creates the error of a call to a closed store. */
export function closedError(): ClusterError {
  return new ClusterError('CLOSED', 'the store is closed')
}

/** Returns whether one part of a combined request may have caused an error, so the rest can go on. */
export function isErrorOfPart(error: unknown): boolean {
  const codes = ['REVISION_COMPACTED', 'INVALID_ARGUMENT', 'REMOTE_ERROR', 'NOT_DELIVERED'] as const
  return isClusterError(error, ...codes)
}

/** Subscribes again after an error with this code. */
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
