/** The updates of `retainedMap`. */
import type { Pid } from '../../../../common/model/pid.ts'

/** A change of one subject in a `retainedMap`. */
export type RetainedChange<T = unknown> =
  | { readonly type: 'set'; readonly subject: string; readonly value: T }
  | {
      readonly type: 'remove'
      readonly subject: string
      /** `rejected` means that the subject's new value does not match the schema. */
      readonly reason: 'cleared' | 'expired' | 'evicted' | 'rejected'
    }

/** What a `retainedMap` emits. */
export interface RetainedUpdate<T = unknown> {
  /** The current value of each subject. This is the same live map in every update, not a copy. */
  readonly values: ReadonlyMap<string, T>
  /** The last change of each subject since the previous update. The first update sets all values. */
  readonly changes: readonly RetainedChange<T>[]
  /**
   * The subjects whose current value does not match the schema. They exist, but are not in
   * `values`. Like `values`, this is the same live object in every update.
   */
  readonly rejected: ReadonlySet<string>
  /** Whether every peer has answered, so that `waitingFor` is empty. */
  readonly complete: boolean
  /** The peers that have not answered yet or are out of reach, and so may have other values. */
  readonly waitingFor: readonly Pid[]
  /**
   * With `joinCluster`, the addresses of members that this node has not reached. They are not peers,
   * so `complete` ignores them, but they may have other values.
   */
  readonly unreached: readonly string[]
}
