/** Steps shared by the key-value calls: sending a write, and decoding an entry. */
import type { Observable } from 'rxjs'
import { type Sink, emitTo } from '../../../../common/handlers/sink.ts'
import { ClusterError } from '../../../../common/model/cluster-error.ts'
import type { LateGuard } from '../../../../common/runtime/late-subscriptions.ts'
import type { TraceStoreCall } from '../../../../common/runtime/store-calls.ts'
import { mapInSubscriberContext } from '../../../../common/runtime/subscriber-context.ts'
import type { MeterOf } from '../../../replication/admin/store-meters.ts'
import type { StoreCommand, StoreEntry, TransactResult } from '../../state/store-command.ts'
import { type StoreRecord, entryOf } from '../../state/store-record.ts'
import { decodeValue } from '../../state/stored-value.ts'
import type { ClientSetup } from '../client-options.ts'
import { lostError } from '../leases/hold-lease.ts'
import type { WriteGuards } from '../pending-writes.ts'
import { type StoreAccess, fullError } from '../shared/store-access.ts'
import type { RejectedEntry, Transaction, TransactionResult } from '../store.ts'
import type { ChangeFeed } from '../watches/change-feed.ts'
import type { WriteGate } from '../watches/write-gate.ts'
import type { BusyKeyWarnings } from './busy-key-warnings.ts'
import type { ExpiringWrites } from './expiring-writes.ts'
import type { KeyMutex } from './key-mutex.ts'
import { type TimedWrite, type WriteSetup, ofValue, writeCommand } from './write-command.ts'

/** The dependencies and settings of a store or view. A view shares most of them with its store. */
export interface KeySetup extends ClientSetup, WriteSetup, WriteGuards {
  readonly access: StoreAccess
  readonly feed: ChangeFeed
  readonly gate: WriteGate
  readonly mutex: KeyMutex
  readonly expiring: ExpiringWrites
  readonly busyKeys: BusyKeyWarnings
  readonly guard: LateGuard
  readonly meterOf: MeterOf
  readonly traced: TraceStoreCall
  /** Counts a stored value that does not match the schema. */
  readonly onInvalid: () => void
  readonly rejected?: Sink<RejectedEntry> | undefined
}

/** Builds a write without a tracing span, because the write may be only one step of a call. */
export function writeStep(
  setup: KeySetup,
  call: string,
  transaction: Transaction,
  guard: LateGuard,
): Observable<TransactionResult> {
  const { access, maxPending, meterOf } = setup
  const command = writeCommand(call, transaction, setup, access.version)
  const written =
    command.then.some(expires) || command.else.some(expires)
      ? setup.expiring.propose(call, command, maxPending)
      : proposeInOrder(setup, command)
  return mapInSubscriberContext(written, outcomeOf, meterOf(call), guard)
}

/** Proposes a write without `ttlMs`, in order with the handle's other writes. */
export function proposeInOrder(
  setup: KeySetup,
  command: StoreCommand,
): ReturnType<StoreAccess['propose']> {
  const { access, expiring, gate, maxPending } = setup
  return gate.pass(access.propose(command), maxPending, () => expiring.onWrite(command))
}

/**
 * Decodes a record. Returns undefined if it is missing, is a deletion, or is sent to `rejected`.
 */
export function decodedEntry(
  setup: KeySetup,
  record: StoreRecord | undefined,
  rejected: KeySetup['rejected'],
): StoreEntry | undefined {
  if (record?.value === undefined) return undefined
  const { prefix, decode } = setup
  const key = record.key.slice(prefix.length)
  const value = decodeValue(record.value)
  const decoded = decode?.(value) ?? { value }
  if ('value' in decoded) return entryOf(record, decoded.value, key)
  const issues = decoded.issues.map(ofValue)
  setup.onInvalid()
  if (rejected === undefined) {
    // Revision 0 marks the unstored result of an earlier `updateOnce` call in the same transaction.
    const origin = record.revision > 0 ? `at revision ${record.revision}` : 'from the previous call'
    const stored = `the value of "${record.key}" ${origin}`
    const what = `${stored} does not match the schema`
    throw new ClusterError('VALUE_INVALID', `${what}: ${issues[0]}`, { issues })
  }
  emitTo(rejected, { entry: entryOf(record, value, key), issues })
  return undefined
}

function expires({ ttlMs }: TimedWrite): boolean {
  return ttlMs !== undefined
}

function outcomeOf({ result }: { readonly result: unknown }): TransactionResult {
  const { outcome, revision } = result as TransactResult
  if (outcome === 'full') throw fullError()
  if (outcome === 'no-lease') throw lostError('lease')
  return { isDone: outcome === 'then', revision }
}
