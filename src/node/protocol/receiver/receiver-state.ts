/** The types of the receiver state machine: its state, events and effects. */
import type { ConnectionId, Frame } from '../../../common/ports/transport.ts'
import type { InboundBatch, InboundSession, PidBuffer } from '../session/inbound-session.ts'
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { NodeKeys } from '../../../common/ports/keys.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { NodeEvent, RefusalReason } from '../../../common/model/node-event.ts'
import type {
  Acknowledgement,
  Rejection,
  SequenceRange,
  WireFrame,
  WireMember,
} from '../wire/frames.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'

/**
 * The `channel` of the catch-all receiver, which refuses sessions on channels that the node has not
 * opened.
 */
export const UNOPENED = Symbol('unopened')

/**
 * The receiving end of a node: the connections of all its senders, and one inbound session for each
 * member that has connected.
 *
 * Invariants between steps:
 *
 *     every session's pid ∈ members
 *     session ∈ pendingAcks ⟺ session.ackPending
 *     toEpoch of every session <= lastEpoch
 */
export interface Receiver {
  readonly pid: Pid
  readonly incarnation: Incarnation
  readonly cluster: string
  /**
   * The channel's name; undefined for the main inbox. `UNOPENED` marks the receiver that refuses
   * unopened channels.
   */
  readonly channel?: string | typeof UNOPENED | undefined
  readonly windowBytes: number
  readonly maxMessageBytes: number
  readonly maxMessageValues: number
  /** The keys that authenticate senders; undefined in a cluster without keys. */
  readonly keys: NodeKeys | undefined
  /** Whether non-members may request the member list, subject to the application's approval. */
  readonly admitsOthers: boolean
  /** The pids that may open a session. */
  readonly members: Set<Pid>
  /** The `toEpoch` assigned to the most recently created session. */
  lastEpoch: number
  /** The connections that have sent a valid HELLO, oldest first. */
  readonly handshakes: Map<ConnectionId, Handshake>
  readonly sessions: Map<Pid, InboundSession>
  /**
   * The buffered byte counters of members that have sent LEAVE. The inbox's fair queue also
   * identifies a sender by this object, so a sender cannot skip its wait by rejoining.
   */
  readonly leftBuffers: Map<Pid, PidBuffer>
  /** The connections that have requested the member list, oldest first. They carry no sessions. */
  readonly requesting: Map<ConnectionId, RequestingConnection>
  /**
   * The connections on which each pid was refused. They get `hello-required` once the pid becomes a
   * member.
   */
  readonly refusedPeers: Map<Pid, readonly ConnectionId[]>
  /** The last reported refusal of each pid, to avoid reporting every retry. */
  readonly reportedRefusals: Map<Pid, RefusalReason>
  /** Whether the inbox is paused. Senders then get credit only for replies. */
  paused: boolean
  /** The sessions to include in the next ACK. */
  pendingAcks: InboundSession[]
  /** Whether the ACK must not be delayed. */
  ackNow: boolean
  /**
   * Whether a delayed ACK is waiting to be piggybacked on DATA. The driver sets it, and a flush
   * clears it.
   */
  hasUnhurriedAcks: boolean
  /** The number of batches received since the last ACK. */
  unackedBatches: number
  /** Whether BYE was sent. All later frames are ignored. */
  saidBye: boolean
}

/** A connection that has sent a valid HELLO. */
export interface Handshake {
  /** The listening address that the caller claims; may be empty. */
  readonly endpoint: string
  /** The `FEATURE` bits that the caller supports. */
  readonly features: number
  /**
   * The pids that were accepted on this connection, or were refused in favour of a newer process.
   */
  pids: Pid[]
  /** When the last frame arrived on this connection. */
  heardMs: number
  /** The random bytes that every proof on this connection must cover; undefined without keys. */
  readonly challenge: Uint8Array | undefined
}

/** A connection that has requested the member list. */
export interface RequestingConnection {
  /** The requester's listening address. */
  readonly endpoint: string
  readonly askedMs: number
  readonly profile?: string | undefined
  /**
   * The random bytes that the requester's proof must cover; undefined without keys, and once PROOF
   * has arrived.
   */
  challenge: Uint8Array | undefined
}

/** The callbacks that `stepReceiver` needs from its driver. */
export interface ReceiverContext {
  /**
   * The clock that measures a sender's silence. If it is omitted, senders never count as silent.
   */
  monotonicMs?(): number
  /** Returns whether the outgoing link to `pid` has reached a newer process than `incarnation`. */
  isReplaced?(pid: Pid, incarnation: Incarnation): boolean
  /** Returns whether the process at `endpoint` is expected to become a member shortly. */
  isExpected?(endpoint: string): boolean
  /** Returns `CHALLENGE_BYTES` unpredictable bytes. */
  challenge(): Uint8Array
  /** Returns whether a connection has exceeded its rate limit for ACKs that carry rejections. */
  mustWait(connection: ConnectionId): boolean
  /** Returns false if the transport has authenticated the caller, but not as `pid`. */
  mayClaim?(connection: ConnectionId, pid: Pid): boolean
}

export type ReceiverEvent =
  | { readonly type: 'frame'; readonly connection: ConnectionId; readonly frame: WireFrame }
  /** A frame was dropped because it failed `isExpected`. */
  | { readonly type: 'unexpected'; readonly connection: ConnectionId }
  | { readonly type: 'disconnected'; readonly connection: ConnectionId }
  /** Replaces the set of members. */
  | { readonly type: 'members'; readonly pids: ReadonlySet<Pid> }
  | { readonly type: 'add-member'; readonly pid: Pid }
  /** The public keys of members have changed. */
  | { readonly type: 'keys' }
  | { readonly type: 'remove-member'; readonly pid: Pid }
  /** Answers an `asked` effect, with the member list or the reason for refusing. */
  | {
      readonly type: 'answer'
      readonly request: MemberRequest
      readonly answer: readonly WireMember[] | string
      /** This node's `joinCluster` profile, if the request had one. */
      readonly profile?: string | undefined
    }
  /**
   * The inbox has delivered or rejected the next `count` entries of a session. A nonzero `bytes`
   * means that their batch is finished, and frees its window space.
   */
  | {
      readonly type: 'settled'
      readonly session: InboundSession
      readonly count: number
      readonly bytes: number
      readonly rejections: readonly Rejection[]
    }
  /**
   * The inbox has delivered entries out of order, which frees `bytes` of the window. `isFinished`
   * is true if their batch is now empty.
   */
  | {
      readonly type: 'taken-early'
      readonly session: InboundSession
      readonly ranges: readonly SequenceRange[]
      readonly bytes: number
      readonly isFinished: boolean
    }
  /** The inbox has dropped all unsettled entries of a session. */
  | { readonly type: 'discarded'; readonly session: InboundSession }
  /** The inbox was paused or resumed. */
  | { readonly type: 'pause'; readonly paused: boolean }
  /** Sends the pending acknowledgements. */
  | { readonly type: 'flush' }
  /** The node is closing. */
  | { readonly type: 'bye' }

/** A request for the member list. With keys, the requester is already authenticated. */
export interface MemberRequest {
  readonly connection: ConnectionId
  readonly nonce: number
  /** The requesting node, with any key that it presented in PROOF. */
  readonly requester: WireMember
  readonly profile?: string | undefined
}

/** The actions that the receiver's driver must perform after a step, in order. */
export type ReceiverEffect =
  | {
      readonly type: 'send'
      readonly connection: ConnectionId
      readonly frame: Frame
      /** Whether the frame is an ACK with rejections, which `mustWait` rate-limits. */
      readonly hasRejections?: boolean
    }
  /**
   * New entries for the inbox. The transport may reuse their memory once its frame callback
   * returns.
   */
  | { readonly type: 'deliver'; readonly batch: InboundBatch }
  /** A peer's DATA has piggybacked an acknowledgement for our outgoing session to it. */
  | {
      readonly type: 'acknowledged'
      readonly pid: Pid
      readonly incarnation: Incarnation
      readonly acknowledgement: Acknowledgement
    }
  /** A sender has opened a session, and is now the current incarnation of its pid. */
  | { readonly type: 'accepted-sender'; readonly pid: Pid; readonly incarnation: Incarnation }
  /** A node requests the member list. The driver may respond with an `answer` event. */
  | { readonly type: 'asked'; readonly request: MemberRequest }
  | {
      readonly type: 'refused-peer'
      readonly pid: Pid
      readonly reason: RefusalReason
      readonly detail: string
    }
  /** A process at another endpoint has taken over the pid of a connected sender. */
  | Extract<NodeEvent, { readonly type: 'pid-taken' }>
  | { readonly type: 'bad-frame'; readonly detail: string }

/** Creates a receiver without members, which refuses every session until members are added. */
export function createReceiver(
  options: Pick<
    Receiver,
    | 'pid'
    | 'incarnation'
    | 'cluster'
    | 'channel'
    | 'windowBytes'
    | 'maxMessageBytes'
    | 'maxMessageValues'
    | 'keys'
    | 'admitsOthers'
  >,
): Receiver {
  return {
    members: new Set(),
    lastEpoch: 0,
    handshakes: new Map(),
    sessions: new Map(),
    leftBuffers: new Map(),
    requesting: new Map(),
    refusedPeers: new Map(),
    reportedRefusals: new Map(),
    paused: false,
    pendingAcks: EMPTY_LIST,
    ackNow: false,
    hasUnhurriedAcks: false,
    unackedBatches: 0,
    saidBye: false,
    // Spread last: with a leading spread, V8 gives each receiver its own hidden class.
    ...options,
  }
}
