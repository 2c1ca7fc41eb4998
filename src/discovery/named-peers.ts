/** Decides what a node believes of the peers that one member names. */
import { ClusterError } from '../common/model/cluster-error.ts'
import type { Links, Peer, Peers } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'
import type { Seed } from '../node/admission/ask-members.ts'
import { frozenMap } from '../common/base/frozen-map.ts'
import { isSamePeer } from '../node/config/check-peers.ts'

/** One member can name this many peers whose links have never been up, and no more until one is. */
export const UNREACHED_MAX = 128
/** All members together can name this many: real ones could each name others without end. */
const PEERS_MAX = 4_096

/** The part of a node that knows its peers. */
export interface KnownPeers {
  readonly peers: { readonly value: Peers }
  readonly links: { readonly value: Links }
}

/** A member that is asked. Its pid is known where it is a peer. */
export type AskedMember = Seed & { readonly pid?: Pid }

/** What the answer of one member changes. */
export interface NamedAnswer {
  /** The peers that it names, and those that this node knows better. */
  readonly peers: Peers
  /** Whether it names one that is new. */
  readonly hasNews: boolean
  /** How many it names that are left out, because those before them have never been up. */
  readonly leftOut: number
}

/**
 * The peers that members have named.
 *
 * A member can be wrong about others, or lie. So a peer is where this node knows it, until it
 * answers somewhere else itself: with a key per node, only its key can do that.
 */
export class NamedPeers {
  /** The members that the source has emitted last. */
  emitted: Peers = frozenMap([])
  readonly #answered = new Set<Pid>()
  readonly #node: KnownPeers
  /** Who has named a peer whose link has never been up. */
  readonly #unreached = new Map<Pid, string>()
  /** Where known peers are said to be now. */
  #moves = new Map<Pid, Peer>()

  constructor(node: KnownPeers) {
    this.#node = node
  }

  /** Returns the peers to be asked at another address, once. */
  takeMoves(): readonly Peer[] {
    const moves = [...this.#moves.values()]
    this.#moves = new Map()
    return moves
  }

  /** Applies the answer of a member. */
  answer(asked: AskedMember, members: Peers): NamedAnswer {
    const { value: present } = this.#node.peers
    for (const pid of this.#answered) if (!present.has(pid)) this.#answered.delete(pid)
    if (asked.pid !== undefined) this.#answered.add(asked.pid)
    // First: of two with the same address, the first one counts.
    const peers = new Map(this.#ownPeers())
    const namedBy = this.#namerOf(asked)
    let room = Math.min(this.#roomOf(namedBy), PEERS_MAX - this.emitted.size)
    let leftOut = 0
    let hasNews = false
    for (const [pid, peer] of members) {
      if (peers.has(pid)) continue
      const known = present.get(pid) ?? this.emitted.get(pid)
      if (known !== undefined) peers.set(pid, this.#locate(known, peer, asked))
      else if (room-- > 0) {
        hasNews = true
        this.#unreached.set(pid, namedBy)
        peers.set(pid, peer)
      } else leftOut++
    }
    return { peers: frozenMap(peers), hasNews, leftOut }
  }

  /** Returns whether the link to a peer is up, or is idle and the peer has answered. */
  isUp({ pid }: Pick<Peer, 'pid'>): boolean {
    const state = this.#node.links.value.get(pid)?.state
    return state === 'up' || (state === 'idle' && this.#answered.has(pid))
  }

  /**
   * Returns the peers that this node knows better than others: those that `admit` has added or
   * moved since, which no other member may know yet, and those whose link is up.
   */
  #ownPeers(): readonly (readonly [Pid, Peer])[] {
    return [...this.#node.peers.value].filter(([pid, peer]) => {
      const emitted = this.emitted.get(pid)
      return (
        peer.occasional || emitted === undefined || !isSamePeer(emitted, peer) || this.isUp(peer)
      )
    })
  }

  /** What a peer names whose link has never been up counts for the member that has named it. */
  #namerOf({ pid, endpoint }: AskedMember): string {
    if (pid === undefined || this.isUp({ pid })) return endpoint
    return this.#unreached.get(pid) ?? endpoint
  }

  /** Returns how many new peers a member can name. */
  #roomOf(endpoint: string): number {
    let room = UNREACHED_MAX
    for (const [pid, namedBy] of this.#unreached) {
      if (this.isUp({ pid }) || !this.emitted.has(pid)) this.#unreached.delete(pid)
      else if (namedBy === endpoint) room--
    }
    return room
  }

  #locate(known: Peer, named: Peer, asked: AskedMember): Peer {
    if (known.endpoint === named.endpoint) return named
    if (asked.pid === named.pid && asked.endpoint === named.endpoint) return named
    this.#moves.set(named.pid, named)
    return known
  }
}

/** Creates the error that says which member names too many peers. */
export function tooManyUnreached({ endpoint }: AskedMember, leftOut: number): ClusterError {
  const cause = `none of the last ${UNREACHED_MAX} peers it listed can be reached`
  const message = `ignoring ${leftOut} of the peers listed by ${endpoint}: ${cause}`
  return new ClusterError('PEER_INVALID', message)
}
