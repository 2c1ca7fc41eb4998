/** Events of a node other than envelopes. */
import type { ClusterError } from './cluster-error.ts'
import type { Incarnation } from './envelope.ts'
import type { LinkState } from './peer.ts'
import type { Pid } from './pid.ts'

/** Why a receiver refuses a session. */
export type RefusalReason =
  | 'wrong-cluster'
  | 'wrong-version'
  /** The sender is not in the receiver's `peers`. The sender retries with backoff. */
  | 'not-a-member'
  /** The node listening at this endpoint has a different pid than expected. */
  | 'wrong-pid'
  /** A newer process has the sender's pid. The sender tries again after 30 s. */
  | 'superseded'
  /** The sender did not prove that it holds the key for its pid. */
  | 'not-proven'
  /** One of the two nodes has keys, and the other has none. */
  | 'key-required'
  /** The receiver has not opened this channel. The sender connects as soon as it does. */
  | 'no-channel'

/** Returns the `detail` text of a `pid-taken` event. */
export function describePidTaken(pid: Pid, endpoints: readonly string[]): string {
  return `several members claim pid ${pid}: at ${endpoints.join(' and at ')}`
}

/** An event emitted by a node. The union is closed, so `switch (event.type)` can be exhaustive. */
export type NodeEvent = {
  /** The channel that the event concerns. Absent if the event concerns the node itself. */
  readonly channel?: string | undefined
} &
  /** The node has started listening. */
  (
    | { readonly type: 'bound'; readonly endpoint: string }
    /** The node cannot listen. `createNode` rejects with the same error. */
    | { readonly type: 'bind-failed'; readonly error: ClusterError }
    /**
     * The state of a link changed, or the reason why the link is `down` or `unresponsive` changed.
     */
    | {
        readonly type: 'link'
        readonly pid: Pid
        readonly state: LinkState
        readonly reason?: string | undefined
        /** True for an occasional client, whose link is expected to go down. */
        readonly occasional?: boolean | undefined
        /** True if the link is down because the peer has closed its node. */
        readonly goodbye?: boolean | undefined
      }
    /**
     * This process has run out of file descriptors for the link (`DESCRIPTORS_EXHAUSTED`). The node
     * keeps retrying, and does not repeat this event until an attempt has succeeded.
     */
    | { readonly type: 'link-failed'; readonly pid: Pid; readonly error: ClusterError }
    /** This incarnation of the peer accepted a session from this node. */
    | { readonly type: 'accepted-by-peer'; readonly pid: Pid; readonly incarnation: Incarnation }
    /** A peer refused a session from this node. */
    | {
        readonly type: 'refused-by-peer'
        readonly pid: Pid
        readonly reason: RefusalReason
        readonly detail: string
        /**
         * If the reason is `wrong-pid`, the pid that is actually listening at the peer's endpoint.
         */
        readonly truePid?: Pid | undefined
      }
    /** This node refused a session from a peer. */
    | {
        readonly type: 'refused-peer'
        readonly pid: Pid
        readonly reason: RefusalReason
        readonly detail: string
      }
    /** A peer restarted. Emitted once for each of its incarnations after the first. */
    | {
        readonly type: 'peer-restarted'
        readonly pid: Pid
        readonly incarnation: Incarnation
        /**
         * If a peer causes a flood of these events, this says how many were suppressed before this
         * one.
         */
        readonly detail?: string | undefined
      }
    /** An invalid frame was dropped. `pid` is present if the sender is known. */
    | { readonly type: 'bad-frame'; readonly pid?: Pid | undefined; readonly detail: string }
    /**
     * The `admit` callback threw, or did not return an `Admission`. The process with this pid had
     * asked for the member list, and was refused as a result.
     */
    | {
        readonly type: 'admit-failed'
        readonly pid: Pid
        readonly detail: string
        readonly error: unknown
      }
    /** A call to `peers.next` or `peers.error` was refused, and the peers are unchanged. */
    | { readonly type: 'peers-refused'; readonly error: ClusterError }
    /**
     * A discovery source cannot be read, or lists peers that the node cannot use. The node keeps
     * its current peers, or ignores the unusable ones. The event is not repeated until the source
     * has recovered.
     */
    | { readonly type: 'discovery-failed'; readonly error: ClusterError }
    /**
     * Two members claim the same pid. Either discovery lists two endpoints for the pid, or a
     * process connected with the pid while another process's connection was still open. The second
     * case also occurs once when a peer's machine is lost and the peer comes back at a different
     * address.
     */
    | {
        readonly type: 'pid-taken'
        readonly pid: Pid
        readonly endpoints: readonly string[]
        readonly detail: string
      }
    /**
     * `outbox.error` was called because a stream that feeds the outbox errored. The outbox stays
     * open.
     */
    | { readonly type: 'outbox-error'; readonly error: unknown }
    /**
     * The inbox emitted an envelope while it had no subscriber. The event is not repeated until the
     * inbox has had a subscriber again.
     */
    | { readonly type: 'inbox-unobserved' }
    /** This process stalled for `lagMs`. All deadlines were extended by that amount. */
    | { readonly type: 'event-loop-lag'; readonly lagMs: number }
    | { readonly type: 'closed' }
  )
