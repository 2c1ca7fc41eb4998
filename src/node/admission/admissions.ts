/**
 * Decides whether a node that requests the member list gets it, and whether it is added as a peer.
 */
import { isPromise } from '../../common/base/built-ins.ts'
import { ADMISSIONS, type Admission, type Admit } from '../../common/model/admission.ts'
import type { NodeConfig } from '../config/config.ts'
import type { NodeEvent } from '../../common/model/node-event.ts'
import type { Links, Peer } from '../../common/model/peer.ts'
import type { PeersSubject } from '../peers-subject.ts'
import type { Subject } from 'rxjs'
import type { WireMember } from '../protocol/wire/frames.ts'
import { AskLimit } from './ask-limit.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { MEMBERS_MAX } from '../protocol/ask.ts'
import { describeValue } from '../../common/base/describe-value.ts'
import { formatKey } from '../../common/keys/key-text.ts'
import { invalidArgument, oneOf } from '../../common/model/check-arguments.ts'
import { publicKeysOf } from '../../common/keys/peer-keys.ts'
import { toText } from '../../common/base/thrown-text.ts'
import type { ConnectionId } from '../../common/ports/transport.ts'
import type { Pid } from '../../common/model/pid.ts'
import { currentContext } from '../../common/runtime/subscriber-context.ts'

/**
 * How long a peer's link may be down before the peer is omitted from member lists. Otherwise
 * members would keep passing it to each other forever. Peers that shut down gracefully are omitted
 * at once.
 */
const GONE_MS = 60_000

const AN_ADMISSION = oneOf(...ADMISSIONS)

/** Decides on member list requests in a `joinCluster` node, in place of the `admit` option. */
export interface Greeter {
  /** The current address at which peers can reach this node. */
  readonly endpoint: string
  /** @returns the reason for refusing the requester; undefined to send it the member list */
  onMemberRequest(requester: Peer, profile: string | undefined): string | undefined
  profileFor(requester: Peer, profile: string): string
}

export interface AdmissionParts {
  readonly config: NodeConfig
  /**
   * The application's `admit` option. Without it or `greeter`, only existing peers get the member
   * list.
   */
  readonly admit: Admit | undefined
  readonly greeter?: (() => Greeter) | undefined
  /**
   * Returns the local endpoint that accepted a connection. May return undefined if the node has
   * only one.
   */
  readonly endpointOf?: (connection: ConnectionId) => string | undefined
  readonly peers: PeersSubject
  readonly links: { readonly value: Links }
  readonly events: Pick<Subject<NodeEvent>, 'next'>
  readonly monotonicMs: () => number
  readonly isClosing: () => boolean
}

/**
 * Answers member list requests. If the cluster uses authentication, the requester has already
 * passed it.
 */
export class Admissions {
  readonly #parts: AdmissionParts
  readonly #limit: AskLimit
  readonly #context = currentContext()

  constructor(parts: AdmissionParts) {
    this.#parts = parts
    this.#limit = new AskLimit(parts.monotonicMs)
  }

  mayAdmit(pid: Pid): boolean {
    const { admit, greeter, peers } = this.#parts
    return (admit ?? greeter) !== undefined && !peers.wasRemoved(pid)
  }

  /**
   * Returns the member list, the reason for refusing, or undefined to ignore the request.
   *
   * Refusals do not count against the rate limit. Otherwise non-members, which can claim any pid,
   * could use up the quota of legitimate nodes.
   */
  answer(
    requester: WireMember,
    profile?: string,
    connection: ConnectionId = '',
  ): readonly WireMember[] | string | undefined {
    if (!this.#limit.allows(this.#countedAs(requester))) return undefined
    // With `joinCluster`, do not answer while closing. A joining node then waits until this node
    // has closed, so their jobs do not overlap.
    if (this.#parts.greeter !== undefined && this.#parts.isClosing()) return undefined
    const answer = this.#decide(requester, profile, connection)
    if (typeof answer !== 'string') this.#limit.count(this.#countedAs(requester))
    return answer
  }

  profileFor({ pid, endpoint }: WireMember, profile: string): string | undefined {
    return this.#parts.greeter?.().profileFor({ pid, endpoint }, profile)
  }

  /**
   * Returns the key for rate limiting. With `joinCluster`, a new process reuses the pid of the
   * previous process on its port, so the `Peer` object is used to give it a fresh quota.
   */
  #countedAs({ pid }: WireMember): Pid | Peer {
    const { greeter, peers } = this.#parts
    return (greeter && peers.current.get(pid)) ?? pid
  }

  /**
   * Returns the member list, or the reason for refusing. With `joinCluster`, the greeter decides.
   * Otherwise an existing peer always gets the list, and if its address has changed, `admit`
   * decides whether the link moves there.
   */
  #decide(
    requester: WireMember,
    profile: string | undefined,
    connection: ConnectionId,
  ): readonly WireMember[] | string {
    const { pid, endpoint } = requester
    const { config, greeter, endpointOf } = this.#parts
    // List this node under the endpoint that the requester connected to, because it may be unable
    // to reach this node's other endpoints.
    if (greeter !== undefined)
      return (
        greeter().onMemberRequest({ pid, endpoint }, profile) ??
        this.#members(endpointOf?.(connection))
      )
    // The node is asking itself, because its list of seeds contains one of its own host names.
    if (pid === config.pid && endpoint === config.members.get(pid)?.endpoint) return this.#members()
    const present = this.#parts.peers.current.get(pid)
    if (present?.endpoint === endpoint) return this.#members()
    const refusal = this.#refusalOf(
      present === undefined ? this.#peerOf(requester) : { ...present, endpoint },
    )
    return refusal === undefined || present !== undefined ? this.#members() : refusal
  }

  #peerOf({ pid, endpoint, publicKeys: [key] }: WireMember): Peer {
    const isListed = key !== undefined && this.#parts.config.keys?.isDerived === false
    return isListed ? { pid, endpoint, publicKey: formatKey(key) } : { pid, endpoint }
  }

  /**
   * Calls `admit`, and adds the peer if `admit` returns `add`.
   * @returns the reason for refusing, if any
   */
  #refusalOf(peer: Peer): string | undefined {
    const { admit, peers } = this.#parts
    if (admit === undefined) return `node ${peer.pid} is not one of its peers`
    if (peers.wasRemoved(peer.pid)) return `node ${peer.pid} was removed from its peers`
    try {
      // Reject an invalid peer first, so that `admit` need not validate it.
      peers.checkPeer(peer)
      const admission = this.#ask(admit, peer)
      if (admission === 'add') {
        peers.found([peer.pid])
        peers.addPeer(peer)
      }
      return admission === 'refuse' ? `its admit callback refused node ${peer.pid}` : undefined
    } catch (error) {
      if (error instanceof ClusterError) return error.message
      throw error
    }
  }

  #ask(admit: Admit, peer: Peer): Admission {
    try {
      let admission: unknown
      this.#context.runInAsyncScope(() => (admission = admit(peer)))
      if (AN_ADMISSION.accepts(admission)) return admission as Admission
      // A promise is invalid here. Swallow its rejection, which would otherwise crash the process.
      if (isPromise(admission)) admission.catch(() => undefined)
      const found = isPromise(admission) ? 'a promise' : describeValue(admission)
      throw invalidArgument('admit', [`expected ${AN_ADMISSION.expected}, got ${found}`])
    } catch (error) {
      const detail = `the admit callback failed for node ${peer.pid}: ${toText(error)}`
      this.#parts.events.next({ type: 'admit-failed', pid: peer.pid, detail, error })
      return 'refuse'
    }
  }

  /** Returns the member list: this node first, then its peers, except those that are gone. */
  #members(ownEndpoint?: string): readonly WireMember[] {
    const { config, peers, links, monotonicMs, greeter } = this.#parts
    const isGone = ({ pid }: Peer): boolean => {
      const link = links.value.get(pid)
      if (link?.state !== 'down') return false
      // With `joinCluster`, omit every peer whose link is down, because a joining node waits for
      // all listed members.
      return (
        greeter !== undefined || link.goodbye === true || monotonicMs() - link.sinceMs > GONE_MS
      )
    }
    const { pid } = config
    const self: Peer | undefined = greeter
      ? { pid, endpoint: ownEndpoint ?? greeter().endpoint }
      : config.members.get(pid)
    const members: WireMember[] = []
    for (const peer of [...(self === undefined ? [] : [self]), ...peers.current.values()]) {
      if (members.length === MEMBERS_MAX) break
      // Omit occasional clients: the list cannot mark them, so the requester would treat them as
      // regular members.
      if (peer.occasional || isGone(peer)) continue
      members.push({ pid: peer.pid, endpoint: peer.endpoint, publicKeys: publicKeysOf(peer) })
    }
    return members
  }
}
