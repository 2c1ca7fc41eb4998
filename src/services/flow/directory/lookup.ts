/** How a node finds other nodes' directory records, other than over its associations with them. */
import { type Observable, noop } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Content, Kind, RecordIndex } from './record.ts'

/** Identifies the records of one topic, service or presence. */
export type Definition = Pick<Content, 'kind' | 'name'>

/** An additional source of directory records, such as the NATS bus. */
export interface Lookup {
  /** Returns whether records of this kind must be sent over associations. */
  needsAssociations(kind: Kind): boolean
  /** @throws ClusterError `OVERLOADED` if there is no room for the records of another definition */
  checkRoom?(definition: Definition): void
  /** Publishes a change to one of this node's records. */
  set(ref: number, content: Content, isRemoved: boolean): void
  /**
   * Announces that a subscriber is about to read a presence or a retained topic, and will call
   * `follow`.
   */
  noteRead?(definition: Definition): void
  /** Feeds other nodes' records to an index. @returns a function that unsubscribes this caller */
  follow(kind: Kind, name: string, index: RecordIndex): () => void
  /**
   * Emits once the records of the definition `only`, or of all definitions, are known.
   *
   * @param ofPeers emits once every reachable peer has sent its records over its association
   */
  synced(only: Definition | undefined, ofPeers: Observable<void>): Observable<void>
  /** Drops the records of a former peer. */
  forget(pid: Pid): void
  close(): void
}

/** The no-op lookup for direct connections, where associations carry all records. */
export const NO_LOOKUP: Lookup = {
  needsAssociations: () => true,
  set: noop,
  follow: () => noop,
  synced: (_, ofPeers) => ofPeers,
  forget: noop,
  close: noop,
}
