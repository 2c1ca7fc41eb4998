/** How a node learns the records of others, beyond what associations bring. */
import { type Observable, noop } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Content, Kind, RecordIndex } from './record.ts'

/** The records of one definition. */
export type Definition = Pick<Content, 'kind' | 'name'>

/** A source of records beside the associations. */
export interface Lookup {
  /** Returns whether associations carry the records of a kind. */
  needsAssociations(kind: Kind): boolean
  /** @throws ClusterError `OVERLOADED` if it cannot carry the records of a further definition */
  checkRoom?(definition: Definition): void
  /** Publishes a change of an own record. */
  set(ref: number, content: Content, isRemoved: boolean): void
  /** Notes that a subscriber is about to read a presence or a retained topic, and so to `follow` it. */
  noteRead?(definition: Definition): void
  /** Feeds the records of other nodes to an index. @returns stops that, for this caller */
  follow(kind: Kind, name: string, index: RecordIndex): () => void
  /**
   * Emits once the records of one definition, or of all, are known.
   *
   * @param ofPeers emits once every reachable peer has sent what its association carries
   */
  synced(only: Definition | undefined, ofPeers: Observable<void>): Observable<void>
  /** Drops the records of a former peer. */
  forget(pid: Pid): void
  close(): void
}

/** Every node has an association with every other, and these carry all records. */
export const NO_LOOKUP: Lookup = {
  needsAssociations: () => true,
  set: noop,
  follow: () => noop,
  synced: (_, ofPeers) => ofPeers,
  forget: noop,
  close: noop,
}
