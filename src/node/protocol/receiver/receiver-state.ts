/** The state of a receiver, its events and its effects. */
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

/** Stands for every channel that a node has not opened. */
export const UNOPENED = Symbol('unopened')

/**
 * The receiving end of a node: the connections of all its senders, and an inbound session per
 * member that has joined.
 *
 * Between steps:
 *
 *     every session's pid ∈ members
 *     session ∈ pendingAcks ⟺ session.ackPending
 *     toEpoch of every session <= lastEpoch
 */
export interface Receiver {
  readonly pid: Pid
  readonly incarnation: Incarnation
  readonly cluster: string
  /** Undefined for the main inbox; `UNOPENED` for the receiver that refuses all other channels. */
  readonly channel?: string | typeof UNOPENED | undefined
  readonly windowBytes: number
  readonly maxMessageBytes: number
  readonly maxMessageValues: number
  /** The keys by which senders prove their pids; undefined in a cluster without keys. */
  readonly keys: NodeKeys | undefined
  /** Whether the application decides about nodes that ask for the members and are none. */
  readonly admitsOthers: boolean
  /** The pids whose offers are accepted. */
  readonly members: Set<Pid>
  /** The epoch of the latest inbound session. */
  lastEpoch: number
  /** The connections that have sent a valid HELLO, oldest first. */
  readonly handshakes: Map<ConnectionId, Handshake>
  readonly sessions: Map<Pid, InboundSession>
  /**
   * What members that have left have in the inbox. It is also their identity there: with another
   * one, a sender that has used up its time would be served at once.
   */
  readonly leftBuffers: Map<Pid, PidBuffer>
  /** The connections that have asked for the members, oldest first. They carry no sessions. */
  readonly requesting: Map<ConnectionId, RequestingConnection>
  /** Where pids were refused: there they get `hello-required` once they are members. */
  readonly refusedPeers: Map<Pid, readonly ConnectionId[]>
  /** The last reported refusal of each pid: a refused node offers again and again. */
  readonly reportedRefusals: Map<Pid, RefusalReason>
  /** While the inbox is paused, only replies have credit. */
  paused: boolean
  /** The sessions of the next ACK. */
  pendingAcks: InboundSession[]
  /** Whether the ACK must not be delayed. */
  ackNow: boolean
  /** Whether an ACK waits for DATA that could carry it. The driver sets it, and a flush clears it. */
  hasUnhurriedAcks: boolean
  /** Batches that came in since the last ACK. */
  unackedBatches: number
  /** Whether it has sent BYE, and ignores what senders have sent before they knew. */
  saidBye: boolean
}

/** A connection that has sent a valid HELLO. */
export interface Handshake {
  /** Where the caller says that it listens; empty where it does not say so. */
  readonly endpoint: string
  /** The bits of `FEATURE` that the caller has. */
  readonly features: number
  /** The pids that were accepted on it. */
  pids: Pid[]
  /** When its last frame arrived. */
  heardMs: number
  /** What every offer on it must prove; undefined without keys. */
  readonly challenge: Uint8Array | undefined
}

/** A connection that has asked for the members. */
export interface RequestingConnection {
  /** Where the node that asks listens. */
  readonly endpoint: string
  readonly askedMs: number
  readonly profile?: string | undefined
  /** What it must prove; undefined without keys, and once it has answered. */
  challenge: Uint8Array | undefined
}

/** What a step needs from outside. */
export interface ReceiverContext {
  /** The clock by which senders are silent. Without one, they never are. */
  monotonicMs?(): number
  /** Returns whether the link to a peer has reached a newer process than this one. */
  isReplaced?(pid: Pid, incarnation: Incarnation): boolean
  /** Returns whether the process at an endpoint is likely to become a member in a moment. */
  isExpected?(endpoint: string): boolean
  /** Returns `CHALLENGE_BYTES` bytes that cannot be predicted. */
  challenge(): Uint8Array
  /** Returns whether a connection has used up its budget of rejections: the next must wait. */
  mustWait(connection: ConnectionId): boolean
  /** Returns false for a pid that the transport knows not to be the caller's. */
  mayClaim?(connection: ConnectionId, pid: Pid): boolean
}

/** The input of `stepReceiver`. */
export type ReceiverEvent =
  | { readonly type: 'frame'; readonly connection: ConnectionId; readonly frame: WireFrame }
  /** A frame was dropped, because it was not `isExpected`. */
  | { readonly type: 'unexpected'; readonly connection: ConnectionId }
  | { readonly type: 'disconnected'; readonly connection: ConnectionId }
  /** Replaces the set of members. */
  | { readonly type: 'members'; readonly pids: ReadonlySet<Pid> }
  | { readonly type: 'add-member'; readonly pid: Pid }
  /** The public keys of members have changed. */
  | { readonly type: 'keys' }
  | { readonly type: 'remove-member'; readonly pid: Pid }
  /** Answers an `asked`: with the members, or with a refusal, which says why. */
  | {
      readonly type: 'answer'
      readonly request: MemberRequest
      readonly answer: readonly WireMember[] | string
      /** Answers the profile of the request. */
      readonly profile?: string | undefined
    }
  /**
   * The inbox has settled the next `count` entries of a session, `rejections` among them. Where
   * `bytes` is not 0, it has finished a batch that held them.
   */
  | {
      readonly type: 'settled'
      readonly session: InboundSession
      readonly count: number
      readonly bytes: number
      readonly rejections: readonly Rejection[]
    }
  /**
   * The inbox has delivered entries before those in front of them, which releases `bytes`.
   * `isFinished`: no other entry of their batch is left.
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
  /** The node closes. */
  | { readonly type: 'bye' }

/** A proven node asks for the members. */
export interface MemberRequest {
  readonly connection: ConnectionId
  readonly nonce: number
  /** The node that asks, with the key that it has proven. */
  readonly requester: WireMember
  readonly profile?: string | undefined
}

/** What the driver must do after a step, in order. */
export type ReceiverEffect =
  | {
      readonly type: 'send'
      readonly connection: ConnectionId
      readonly frame: Frame
      /** Whether it is an ACK that repeats rejections: `mustWait` bounds them. */
      readonly hasRejections?: boolean
    }
  /** New entries for the inbox. Their bytes are borrowed until the frame callback returns. */
  | { readonly type: 'deliver'; readonly batch: InboundBatch }
  /** A peer has acknowledged the session to it, in a batch of this incarnation. */
  | {
      readonly type: 'acknowledged'
      readonly pid: Pid
      readonly incarnation: Incarnation
      readonly acknowledgement: Acknowledgement
    }
  /** A sender has opened a session: it is the present incarnation of its pid. */
  | { readonly type: 'accepted-sender'; readonly pid: Pid; readonly incarnation: Incarnation }
  /** An `answer` may follow. */
  | { readonly type: 'asked'; readonly request: MemberRequest }
  | {
      readonly type: 'refused-peer'
      readonly pid: Pid
      readonly reason: RefusalReason
      readonly detail: string
    }
  /** A newer process has the pid of a session whose connection is open, and another endpoint. */
  | Extract<NodeEvent, { readonly type: 'pid-taken' }>
  | { readonly type: 'bad-frame'; readonly detail: string }

/** Creates a receiver without members: it refuses every offer. */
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
    // Last: after a leading spread, V8 gives each receiver a hidden class of its own.
    ...options,
  }
}
