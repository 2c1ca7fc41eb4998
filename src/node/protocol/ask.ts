/**
 * The state machine of a node that requests the cluster's member list from another node, on a new
 * connection or on an existing link. `receiver/member-requests.ts` is the server side.
 */
import type { Frame } from '../../common/ports/transport.ts'
import type { Incarnation } from '../../common/model/envelope.ts'
import type { NodeKeys } from '../../common/ports/keys.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { StepContext } from '../../common/model/step.ts'
import type { ChallengeFrame, SessionOffer, WireFrame, WireMember } from './wire/frames.ts'
import { ANY_LISTENER, PROTOCOL_VERSION } from './wire/frames.ts'
import { FEATURES } from './wire/features.ts'
import { encodeFrame } from './wire/encode-frame.ts'
import { isKeyOfConnection, prove } from './proof.ts'
import { randomNonce } from './link/handshake.ts'

/** The most members to read from one answer. The rest are ignored. */
export const MEMBERS_MAX = 4_096

/** The state of one request for the member list. */
export interface Asking {
  readonly cluster: string
  readonly pid: Pid
  readonly incarnation: Incarnation
  /** The address at which peers can reach the requesting node. */
  readonly endpoint: string
  readonly keys: NodeKeys | undefined
  /** The remote node's public key, as authenticated by the transport; undefined without keys. */
  readonly listenerKey: Uint8Array | undefined
  readonly profile?: string | undefined
  /**
   * Whether the request uses a connection on which this node already has an authenticated session.
   */
  readonly isOnLink?: boolean
  nonce: number
  /** The members received so far. */
  readonly members: WireMember[]
}

export type AskingEvent =
  { readonly type: 'opened' } | { readonly type: 'frame'; readonly frame: WireFrame }

/**
 * The actions that the caller of `stepAsking` must perform. The request ends with `answered` or
 * `refused`.
 */
export type AskingEffect =
  | { readonly type: 'send'; readonly frame: Frame }
  | {
      readonly type: 'answered'
      readonly members: readonly WireMember[]
      readonly profile?: string | undefined
    }
  | { readonly type: 'refused'; readonly detail: string }

export function createAsking(node: Omit<Asking, 'nonce' | 'members'>): Asking {
  return { ...node, nonce: 0, members: [] }
}

/** Applies one event. Ignores frames that do not answer this request. */
export function stepAsking(
  asking: Asking,
  event: AskingEvent,
  context: StepContext,
): readonly [Asking, readonly AskingEffect[]] {
  if (event.type === 'opened') return [asking, [sendRequest(asking, context)]]
  const { frame } = event
  switch (frame.type) {
    case 'challenge':
      return [asking, frame.nonce === asking.nonce ? [answerChallenge(asking, frame)] : []]
    case 'members': {
      if (frame.nonce !== asking.nonce) return [asking, []]
      asking.members.push(...frame.members.slice(0, MEMBERS_MAX - asking.members.length))
      if (frame.more && asking.members.length < MEMBERS_MAX) return [asking, []]
      return [asking, [{ type: 'answered', members: asking.members, profile: frame.profile }]]
    }
    case 'refused':
      if (frame.nonce !== asking.nonce && frame.nonce !== 0) return [asking, []]
      return [asking, [{ type: 'refused', detail: `${frame.reason}: ${frame.detail}` }]]
    case 'welcome':
      // An implementation without the feature `members` ignores the `asks` flag, and answers as if
      // to a normal handshake.
      return [
        asking,
        [{ type: 'refused', detail: 'that node runs an implementation that cannot provide it' }],
      ]
    case 'bye':
      return [asking, [{ type: 'refused', detail: 'that node is closing' }]]
    default:
      return [asking, []]
  }
}

function sendRequest(asking: Asking, context: StepContext): AskingEffect {
  asking.nonce = randomNonce(context)
  const { cluster, endpoint, nonce } = asking
  const keyed = asking.keys !== undefined
  const frame = encodeFrame({
    type: 'hello',
    version: PROTOCOL_VERSION,
    nonce,
    cluster,
    to: ANY_LISTENER,
    features: FEATURES,
    endpoint,
    keyed,
    asks: true,
    offers: keyed && !asking.isOnLink ? [] : [identityOf(asking)],
    profile: asking.profile,
  })
  return { type: 'send', frame: [frame] }
}

/** Answers CHALLENGE with a PROOF that this node holds its key. */
function answerChallenge(asking: Asking, frame: ChallengeFrame): AskingEffect {
  const { cluster, keys, listenerKey, nonce } = asking
  const { challenge, pid, incarnation, publicKey } = frame
  if (keys === undefined || listenerKey === undefined) {
    return { type: 'refused', detail: 'key-required: this node has no keys' }
  }
  if (!isKeyOfConnection(keys, pid, publicKey, listenerKey)) {
    return {
      type: 'refused',
      detail: `node ${pid} authenticated with a different key than the one listed for it`,
    }
  }
  const recipient = { cluster, challenge, to: pid, toIncarnation: incarnation }
  const offer = prove(keys, identityOf(asking), publicKey, recipient)
  return { type: 'send', frame: [encodeFrame({ type: 'proof', nonce, offers: [offer] })] }
}

/**
 * Returns a session offer that only identifies this node. Real epochs start at 1, so epoch 0 cannot
 * be used to send data.
 */
function identityOf({ pid, incarnation }: Asking): SessionOffer {
  return { pid, incarnation, epoch: 0, settled: 0 }
}
