/** The `Recording` type: the most recent events of one run of a node. */
import type { LinkState, Peer } from '../../common/model/peer.ts'
import type { Incarnation } from '../../common/model/envelope.ts'
import type { Limits } from '../../common/model/limits.ts'
import type { NodeTraceEvent } from './trace-event.ts'
import type { Pid } from '../../common/model/pid.ts'

/** A peer, and the state of the link to it. */
export interface RecordedPeer extends Peer {
  readonly link: LinkState
}

/**
 * The most recent events of one incarnation of a node, and the node's state before those events.
 */
export interface Recording {
  readonly pid: Pid
  readonly incarnation: Incarnation
  readonly cluster: string
  /** The bind address from the node's config. */
  readonly bind: string
  /** When the node was opened. Each event's `atMs` is relative to this time. */
  readonly startedAt: Date
  readonly limits: Limits
  /** The number of earlier events that were dropped from the recording. */
  readonly dropped: number
  /** The peers as they were before the first event. */
  readonly peers: readonly RecordedPeer[]
  /**
   * The events in the order in which they happened. `atMs` is rounded to the microsecond. Each
   * message has the contents that it had when it was sent or received.
   */
  readonly events: readonly NodeTraceEvent[]
}
