/** The types of the wire protocol's frames, as specified in `docs/appendix/wire.md`. */
import type { EntryRange } from './entry.ts'
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { RefusalReason } from '../../../common/model/node-event.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** The version in HELLO. A receiver refuses every other version. */
export const PROTOCOL_VERSION = 2

/** The first byte of every frame. */
export const FRAME_TYPE = {
  hello: 1,
  join: 2,
  leave: 3,
  welcome: 4,
  refused: 5,
  data: 6,
  ack: 7,
  ping: 8,
  pong: 9,
  bye: 10,
  challenge: 11,
  proof: 12,
  members: 13,
  taken: 14,
} as const

/** The two ends of a connection: the caller dials, and the listener accepts. */
export type FrameSender = 'caller' | 'listener'

const CALLER_TYPES: ReadonlySet<number> = new Set([
  FRAME_TYPE.hello,
  FRAME_TYPE.join,
  FRAME_TYPE.leave,
  FRAME_TYPE.data,
  FRAME_TYPE.ping,
  FRAME_TYPE.proof,
])

/** Returns which end sends frames of a type. */
export function senderOf(type: number): FrameSender {
  return CALLER_TYPES.has(type) ? 'caller' : 'listener'
}

/** The wildcard for HELLO's `to` field: the caller accepts any node at the address. */
export const ANY_LISTENER = 0xffff_ffff

/** The most pids in one HELLO, JOIN, PROOF, LEAVE or REFUSED frame. */
export const PIDS_PER_FRAME_MAX = 1024

/** The most ranges in one TAKEN frame. */
export const RANGES_PER_FRAME_MAX = 1024

/** The most session reports in one WELCOME, ACK or BYE frame. */
export const REPORTS_PER_FRAME_MAX = 4096

/** The most rejections in one frame, over all its reports. */
export const REJECTIONS_PER_FRAME_MAX = 8192

/** The size limit of every frame except DATA. */
export const CONTROL_FRAME_BYTES_MAX = 2 ** 20

/** The most members in one MEMBERS frame. */
export const MEMBERS_PER_FRAME_MAX = 1024

/** The most keys per member, which is also a config's limit. */
export const KEYS_PER_MEMBER_MAX = 8

/** The length limit of a member's endpoint. Any host name and port fit. */
export const MEMBER_ENDPOINT_MAX = 512

/** The size of a public key, and also of a MAC. */
export const KEY_BYTES = 32
export const CHALLENGE_BYTES = 16

/**
 * Why a REFUSED frame was sent. The link handles `hello-required` itself, by sending HELLO or JOIN,
 * so the node emits no event for it.
 */
export type WireRefusal = RefusalReason | 'hello-required'

/** The reasons of a REFUSED frame; the index is the byte on the wire. */
export const WIRE_REFUSALS: readonly WireRefusal[] = [
  'wrong-cluster',
  'wrong-version',
  'not-a-member',
  'wrong-pid',
  'superseded',
  'hello-required',
  'not-proven',
  'key-required',
  'no-channel',
]

/** Why a receiver rejects an entry. */
export type RejectionReason = 'undecodable' | 'too-large' | 'malformed' | 'too-complex'

/** The reasons of a rejection; the index is the byte on the wire. */
export const REJECTION_REASONS: readonly RejectionReason[] = [
  'undecodable',
  'too-large',
  'malformed',
  'too-complex',
]

/** A request, in HELLO or JOIN, to open or resume one node's session with the receiver. */
export interface SessionOffer {
  readonly pid: Pid
  readonly incarnation: Incarnation
  /** Increases with every session that the sender creates. */
  readonly epoch: number
  /** The last sequence number that the sender knows to be delivered or rejected. */
  readonly settled: number
}

/** The sequence numbers from `first` to `last`, both included. */
export interface SequenceRange {
  readonly first: number
  readonly last: number
}

/** An entry that the receiver has processed but could not deliver. */
export interface Rejection {
  readonly sequence: number
  readonly reason: RejectionReason
  readonly detail: string
}

/** The receiver's report of a session's state. Always `settled <= received`. */
export interface SessionReport {
  /** The sender. */
  readonly pid: Pid
  readonly epoch: number
  /** The receiver's own epoch, which changes whenever it recreates the session's state. */
  readonly toEpoch: number
  /** Every entry up to this sequence number is delivered or rejected. */
  readonly settled: number
  /** Every entry up to this sequence number has arrived. */
  readonly received: number
  /** The flow control window: how many bytes may be unacknowledged beyond `settled`. */
  readonly credit: number
  /** The window for replies. It is at least `credit`, so that replies can reach a paused inbox. */
  readonly replyCredit: number
  /** Whether an entry is missing, so that the sender must resend everything after `received`. */
  readonly gap: boolean
  /** The rejected entries up to `settled`. They are repeated until the sender confirms them. */
  readonly rejections: readonly Rejection[]
}

/**
 * The first frame of a connection. It requests a session for each local node that shares the
 * connection.
 */
export interface HelloFrame {
  readonly type: 'hello'
  readonly version: number
  readonly nonce: number
  readonly cluster: string
  /** The pid that the sender expects at this address, or `ANY_LISTENER`. */
  readonly to: number
  readonly features: number
  /** The sender's listening address; may be empty. */
  readonly endpoint: string
  /** Whether the sending nodes have keys. If so, their sessions are offered later, in PROOF. */
  readonly keyed: boolean
  /**
   * Whether the sender requests the member list instead of a session. A single offer, here or in
   * PROOF, then identifies the requester.
   */
  readonly asks: boolean
  readonly offers: readonly SessionOffer[]
  /** A `joinCluster` node's description of itself, as JSON. Sent only with `asks`. */
  readonly profile?: string | undefined
}

/**
 * The answer to HELLO in a cluster with keys. Every session offer on this connection must then
 * prove its key.
 */
export interface ChallengeFrame {
  readonly type: 'challenge'
  /** The nonce of HELLO. */
  readonly nonce: number
  readonly pid: Pid
  readonly incarnation: Incarnation
  /** The listener's public key, which the caller needs to compute its proofs. */
  readonly publicKey: Uint8Array
  /** Random bytes that bind each proof to this connection, to prevent replay. */
  readonly challenge: Uint8Array
}

/** A session offer, with proof that its sender holds a key of that pid. */
export interface ProvenOffer extends SessionOffer {
  readonly publicKey: Uint8Array
  /** HMAC-SHA256 over what `proofMessage` returns. */
  readonly mac: Uint8Array
}

/** The answer to CHALLENGE. It also replaces JOIN on connections with keys. */
export interface ProofFrame {
  readonly type: 'proof'
  readonly nonce: number
  readonly offers: readonly ProvenOffer[]
}

/** Requests more sessions after HELLO: for added local nodes, or to retry refused ones. */
export interface JoinFrame {
  readonly type: 'join'
  readonly nonce: number
  readonly offers: readonly SessionOffer[]
}

/** Ends sessions, because the sender closes or has removed the receiver. */
export interface LeaveFrame {
  readonly type: 'leave'
  readonly ended: readonly SessionRef[]
}

/** Identifies a session on a connection. */
export interface SessionRef {
  readonly pid: Pid
  readonly epoch: number
}

/**
 * Accepts offered sessions, and reports the state of each. The other offers get REFUSED instead.
 */
export interface WelcomeFrame {
  readonly type: 'welcome'
  readonly nonce: number
  readonly pid: Pid
  readonly incarnation: Incarnation
  readonly features: number
  readonly maxMessageBytes: number
  /** The most keys and values that the receiver accepts in one message. */
  readonly maxMessageValues: number
  readonly sessions: readonly SessionReport[]
}

/**
 * The final state of an ended session: entries after `settled` were not delivered and never will
 * be.
 */
export interface FinalPosition {
  /** The incarnation of the receiver. */
  readonly incarnation: Incarnation
  readonly epoch: number
  readonly toEpoch: number
  readonly settled: number
}

/** Refuses some sessions or the whole connection, or ends the session of a removed member. */
export interface RefusedFrame {
  readonly type: 'refused'
  /** The nonce of the refused HELLO, JOIN or PROOF; 0 if the refusal is unsolicited. */
  readonly nonce: number
  /** The refused nodes; empty means all nodes on the connection. */
  readonly pids: readonly Pid[]
  readonly reason: WireRefusal
  readonly detail: string
  /** For `wrong-pid`: the listener's actual pid. */
  readonly truePid?: Pid | undefined
  /** Set if the receiver has ended an established session. `pids` then has a single item. */
  readonly final?: FinalPosition | undefined
}

/**
 * An acknowledgement for the reverse direction, piggybacked on DATA to save an ACK frame. DATA and
 * ACK can overtake each other, so it carries only a position that never decreases: no credit, gap
 * or rejections.
 */
export interface Acknowledgement {
  /** The sender's epoch of the acknowledged session. */
  readonly epoch: number
  /** The receiver's epoch of the same session. */
  readonly toEpoch: number
  /**
   * Every entry up to this sequence number is delivered or rejected, and the sender has confirmed
   * all of those rejections.
   */
  readonly settled: number
}

/** Consecutive entries of one session. */
export interface DataBatch extends EntryRange {
  readonly pid: Pid
  readonly epoch: number
  /** The receiver's epoch, from WELCOME. Batches with an outdated value are dropped. */
  readonly toEpoch: number
  /** The last sequence number that the sender knows to be delivered or rejected. */
  readonly settled: number
  /** The sequence number of the first entry. */
  readonly first: number
  readonly count: number
  /** Whether the acknowledgement must not be delayed. */
  readonly urgent: boolean
  /** A piggybacked acknowledgement for the reverse session, from the listener to `pid`. */
  readonly acknowledges: Acknowledgement | undefined
}

/** Batches of one or several sessions. */
export interface DataFrame {
  readonly type: 'data'
  readonly batches: readonly DataBatch[]
}

/** Acknowledges entries and grants credit, with one report per session. */
export interface AckFrame {
  readonly type: 'ack'
  readonly sessions: readonly SessionReport[]
}

/**
 * Acknowledges entries that were delivered out of order: replies that a request was waiting for.
 * The sender treats them as settled.
 */
export interface TakenFrame {
  readonly type: 'taken'
  /** The sender of the entries. */
  readonly pid: Pid
  readonly epoch: number
  readonly toEpoch: number
  /** In ascending order. */
  readonly ranges: readonly SequenceRange[]
}

/** Checks that the receiver responds. It is answered with PONG. */
export interface PingFrame {
  readonly type: 'ping'
  readonly token: number
  /** Whether the receiver must send an ACK for all the connection's sessions before its PONG. */
  readonly requestsReports: boolean
}

/** Answers PING with its token. */
export interface PongFrame {
  readonly type: 'pong'
  readonly token: number
}

/**
 * Announces that the receiver is closing. Entries after each report's `settled` were not delivered.
 */
export interface ByeFrame {
  readonly type: 'bye'
  readonly sessions: readonly SessionReport[]
}

/** One entry of a member list: how to connect to a node. */
export interface WireMember {
  readonly pid: Pid
  readonly endpoint: string
  /** Empty if the cluster has no keys, or derives them from a cluster secret. */
  readonly publicKeys: readonly Uint8Array[]
}

/** Answers a request for the member list: the listener first, then its peers. */
export interface MembersFrame {
  readonly type: 'members'
  /** The nonce of HELLO, or of PROOF. */
  readonly nonce: number
  /** Whether another MEMBERS follows. */
  readonly more: boolean
  readonly members: readonly WireMember[]
  /**
   * The listener's `joinCluster` profile, if the request had one. The connection may then be reused
   * for sessions.
   */
  readonly profile?: string | undefined
}

export type WireFrame =
  | HelloFrame
  | JoinFrame
  | LeaveFrame
  | WelcomeFrame
  | RefusedFrame
  | DataFrame
  | AckFrame
  | PingFrame
  | PongFrame
  | ByeFrame
  | ChallengeFrame
  | ProofFrame
  | MembersFrame
  | TakenFrame
