/** Decides how a node that asks for the members is answered, and whether it becomes a peer. */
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
 * A peer that has left, or whose link is down for longer, is not named to others: members that ask each other would
 * never forget it.
 */
const GONE_MS = 60_000

const AN_ADMISSION = oneOf(...ADMISSIONS)

/** Replaces `admit` in a node of `joinCluster`. */
export interface Greeter {
  /** Where the node listens now, as its peers connect. */
  readonly endpoint: string
  /** @returns why the requester is refused, if it is */
  onMemberRequest(requester: Peer, profile: string | undefined): string | undefined
  profileFor(requester: Peer, profile: string): string
}

/** What the answers depend on. */
export interface AdmissionParts {
  readonly config: NodeConfig
  /** The option of the application; without it only peers are answered. */
  readonly admit: Admit | undefined
  readonly greeter?: (() => Greeter) | undefined
  /** Returns the endpoint that a connection has called, if the node has several. */
  readonly endpointOf?: (connection: ConnectionId) => string | undefined
  readonly peers: PeersSubject
  readonly links: { readonly value: Links }
  readonly events: Pick<Subject<NodeEvent>, 'next'>
  readonly monotonicMs: () => number
  readonly isClosing: () => boolean
}

/** Answers proven nodes. */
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
   * Returns the members, or why the node is refused; undefined if it gets no answer.
   *
   * A refusal does not count: non-members, which can claim any pid, would use up the answers to
   * those that may join.
   */
  answer(
    requester: WireMember,
    profile?: string,
    connection: ConnectionId = '',
  ): readonly WireMember[] | string | undefined {
    if (!this.#limit.allows(this.#countedAs(requester))) return undefined
    // A node that joins then waits until this one has closed, and does not overlap with its jobs.
    if (this.#parts.greeter !== undefined && this.#parts.isClosing()) return undefined
    const answer = this.#decide(requester, profile, connection)
    if (typeof answer !== 'string') this.#limit.count(this.#countedAs(requester))
    return answer
  }

  profileFor({ pid, endpoint }: WireMember, profile: string): string | undefined {
    return this.#parts.greeter?.().profileFor({ pid, endpoint }, profile)
  }

  /** An instance has the pid of the last one at its port, which must not have used up its answers. */
  #countedAs({ pid }: WireMember): Pid | Peer {
    const { greeter, peers } = this.#parts
    return (greeter && peers.current.get(pid)) ?? pid
  }

  /**
   * A peer always gets the members. Where it has another address now, the application decides
   * whether its link moves there, as about a node that is no peer.
   */
  #decide(
    requester: WireMember,
    profile: string | undefined,
    connection: ConnectionId,
  ): readonly WireMember[] | string {
    const { pid, endpoint } = requester
    const { config, greeter, endpointOf } = this.#parts
    // The requester may have no way to another endpoint than the one that it has called.
    if (greeter !== undefined)
      return (
        greeter().onMemberRequest({ pid, endpoint }, profile) ??
        this.#members(endpointOf?.(connection))
      )
    // A name of this node is in its list of seeds.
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

  /** Asks the application, and adds the peer. @returns undefined where it may know the members */
  #refusalOf(peer: Peer): string | undefined {
    const { admit, peers } = this.#parts
    if (admit === undefined) return `node ${peer.pid} is not one of its peers`
    if (peers.wasRemoved(peer.pid)) return `node ${peer.pid} was removed from its peers`
    try {
      // The application need not know what makes a peer impossible.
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
      // If it rejects, too: an unhandled rejection would end the process.
      if (isPromise(admission)) admission.catch(() => undefined)
      const found = isPromise(admission) ? 'a promise' : describeValue(admission)
      throw invalidArgument('admit', [`expected ${AN_ADMISSION.expected}, got ${found}`])
    } catch (error) {
      const detail = `the admit callback failed for node ${peer.pid}: ${toText(error)}`
      this.#parts.events.next({ type: 'admit-failed', pid: peer.pid, detail, error })
      return 'refuse'
    }
  }

  /** This node first, then its peers, but for those that are gone. */
  #members(ownEndpoint?: string): readonly WireMember[] {
    const { config, peers, links, monotonicMs, greeter } = this.#parts
    const isGone = ({ pid }: Peer): boolean => {
      const link = links.value.get(pid)
      if (link?.state !== 'down') return false
      // A node that joins waits for every member that is named.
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
      // The answer has no field for the mark, so the requester would count an occasional client.
      if (peer.occasional || isGone(peer)) continue
      members.push({ pid: peer.pid, endpoint: peer.endpoint, publicKeys: publicKeysOf(peer) })
    }
    return members
  }
}
