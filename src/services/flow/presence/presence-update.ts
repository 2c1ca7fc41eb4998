/** What `presence` emits. */
import type { EnvelopeHeaders, Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'

/**
 * An entry created by one subscription to `track`. A key can have several entries, for example if a
 * user has several devices.
 */
export interface PresenceEntry<T = unknown> {
  readonly key: string
  readonly pid: Pid
  readonly incarnation: Incarnation
  /** Uniquely identifies the entry within the cluster. */
  readonly ref: string
  readonly headers?: EnvelopeHeaders | undefined
  readonly value: T
}

/** An entry that joined, changed its value, or left. An entry that left carries its last value. */
export interface PresenceChange<T = unknown> extends PresenceEntry<T> {
  readonly type: 'join' | 'update' | 'leave'
}

/** A value emitted by `presence`: first the full state, and then the changes to it. */
export type PresenceUpdate<T = unknown> =
  | { readonly type: 'state'; readonly entries: readonly PresenceEntry<T>[] }
  | { readonly type: 'changes'; readonly changes: readonly PresenceChange<T>[] }
