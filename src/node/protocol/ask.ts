/**
 * The step of a node that asks a listener for the members of the cluster, on a connection of its
 * own or on that of its link. `receiver/member-requests.ts` is the other end.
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

/** The members of one answer: what comes after them is not read. */
export const MEMBERS_MAX = 4_096

/** A node that asks. */
export interface Asking {
  readonly cluster: string
  readonly pid: Pid
  readonly incarnation: Incarnation
  /** Where it listens, as its peers connect. */
  readonly endpoint: string
  readonly keys: NodeKeys | undefined
  /** The key that the listener has proven to the transport; undefined without keys. */
  readonly listenerKey: Uint8Array | undefined
  readonly profile?: string | undefined
  /** Whether the connection carries a session of this node, which has proven its pid already. */
  readonly isOnLink?: boolean
  nonce: number
  /** The members that have arrived. */
  readonly members: WireMember[]
}

/** The input of `stepAsking`. */
export type AskingEvent =
  { readonly type: 'opened' } | { readonly type: 'frame'; readonly frame: WireFrame }

/** What the driver must do after a step. After `answered` or `refused` the connection is closed. */
export type AskingEffect =
  | { readonly type: 'send'; readonly frame: Frame }
  | {
      readonly type: 'answered'
      readonly members: readonly WireMember[]
      readonly profile?: string | undefined
    }
  | { readonly type: 'refused'; readonly detail: string }

/** Creates a node that has not asked yet. */
export function createAsking(node: Omit<Asking, 'nonce' | 'members'>): Asking {
  return { ...node, nonce: 0, members: [] }
}

/** Applies one event. Ignores frames that answer no request of this node. */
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
      // It does not know the flag, and has taken the request for an offer.
      return [
        asking,
        [{ type: 'refused', detail: 'that node runs an older release, which cannot provide it' }],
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

/** Proves the key of this node to the listener. */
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

/** Epoch 0 is that of no session: nothing could be sent with this offer. */
function identityOf({ pid, incarnation }: Asking): SessionOffer {
  return { pid, incarnation, epoch: 0, settled: 0 }
}
