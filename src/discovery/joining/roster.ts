/** Adds the peers of a node that has joined, and forgets those that have left. */
import { Subject, interval, takeUntil } from 'rxjs'
import { remember } from '../../common/base/remember.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { parseHostEndpoint } from '../../common/model/endpoint.ts'
import type { Incarnation } from '../../common/model/envelope.ts'
import type { Link, Peer, Peers } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { internalsOf } from '../../node/node-internals.ts'
import type { PeersSubject } from '../../node/peers-subject.ts'
import type { Environment } from '../../common/ports/environment.ts'
import type { JoinSettings } from './join-options.ts'
import { isClient } from './pids.ts'

const TICK_MS = 1_000
/** A peer whose link is down is asked at each of this many first ticks, and then less often. */
const EAGER_TICKS = 5
/** DNS lists a pod until it has ended, and a cache for 30 s more. */
const DEPARTED_MS = 60_000
/** A rollout stops a quarter of the instances at once. */
const DEPARTED_MAX = 32

/** The peers of one node. A process is added only when it has asked or answered itself. */
export class Roster {
  /** Emits a peer whose link is down: it may have forgotten this node, or never known it. */
  readonly doubted: Subject<Peer> = new Subject()
  /** Emits a peer that is forgotten without a goodbye: it may be behind a partition. */
  readonly lost: Subject<Peer & { readonly incarnation: Incarnation | undefined }> = new Subject()
  /** Emits a peer that has said goodbye. */
  readonly left: Subject<Peer> = new Subject()
  /** Emits every second. */
  readonly ticked: Subject<void> = new Subject()
  readonly isPermanent: (pid: Pid) => boolean
  readonly #node: ClusterNode
  readonly #peers: PeersSubject
  /** Counting ticks, unlike a clock, does not blame the peers for a stall of this process. */
  readonly #absentTicks = new Map<Pid, number>()
  /** The peers whose link has never been up, and whether it has failed yet. */
  readonly #unreached = new Map<Pid, 'connecting' | 'failed'>()
  /** When the peer at each endpoint said goodbye, unless there is a new one. */
  readonly #departedMs = new Map<string, number>()
  /** After a peer has left, the hosts of all members are read at every tick. */
  readonly #hosts = new WeakMap<Peer, string | undefined>()
  readonly #nowMs: () => number

  /** Runs until the node has closed, so that `close` does not wait for a peer that has left. */
  constructor(node: ClusterNode, { isPermanent, graceMs }: JoinSettings, env: Environment) {
    this.isPermanent = isPermanent
    this.#node = node
    this.#nowMs = env.monotonicMs
    this.#peers = internalsOf(node).peers
    node.links.subscribe((links) => links.forEach(this.#onLink))
    const ticks = interval(TICK_MS, env.scheduler).pipe(takeUntil(node.closed))
    ticks.subscribe(() => this.#tick(graceMs))
  }

  /** The peers that are not clients. */
  get members(): readonly Peer[] {
    return [...this.#peers.current.values()].filter(({ occasional }) => !occasional)
  }

  get memberHosts(): readonly (string | undefined)[] {
    return this.members.map((peer) => {
      if (!this.#hosts.has(peer)) this.#hosts.set(peer, parseHostEndpoint(peer.endpoint)?.host)
      return this.#hosts.get(peer)
    })
  }

  /** The endpoints whose processes have lately said goodbye, which a newcomer cannot know. */
  get departed(): readonly string[] {
    const sinceMs = this.#nowMs() - DEPARTED_MS
    return [...this.#departedMs].flatMap(([endpoint, atMs]) => (atMs > sinceMs ? endpoint : []))
  }

  get peers(): Peers {
    return this.#peers.current
  }

  /** Returns whether a pid is a peer whose link is not down. */
  isPresent(pid: Pid): boolean {
    return (this.#node.links.value.get(pid)?.state ?? 'down') !== 'down'
  }

  /**
   * Adds a process, unless a present peer has its pid. The process then finds that peer among the
   * members, and gives way.
   *
   * @param hasMoved whether the process is known to be that peer, at another endpoint
   * @returns why it cannot be a peer, if so
   */
  add({ pid, endpoint }: Peer, hasMoved = false): string | undefined {
    const peers = this.#peers
    if (peers.wasRemoved(pid)) return `node ${pid} was removed from the peers`
    this.#departedMs.delete(endpoint)
    if (peers.current.get(pid)?.endpoint === endpoint) return void this.#absentTicks.delete(pid)
    if (this.isPresent(pid) && !hasMoved) return undefined
    const former = [...peers.current.values()].find((peer) => peer.endpoint === endpoint)
    if (former !== undefined && !this.isPresent(former.pid)) this.#forget(former.pid)
    try {
      peers.found([pid])
      peers.addPeer({ pid, endpoint, occasional: isClient(pid) })
      this.#absentTicks.delete(pid)
      if (!this.isPermanent(pid) && !isClient(pid)) this.#unreached.set(pid, 'connecting')
      return undefined
    } catch (error) {
      if (error instanceof ClusterError) return error.message
      throw error
    }
  }

  /** Notes that the port of a peer is closed. Without a link, it could not say goodbye. */
  portClosed(pid: Pid): void {
    if (this.#unreached.has(pid) && !this.isPresent(pid)) this.#forget(pid)
  }

  /** Notes that the process at an endpoint has said goodbye to a member. */
  hasLeft(endpoint: string): void {
    const pid = this.members.find((peer) => peer.endpoint === endpoint)?.pid
    if (pid !== undefined) this.portClosed(pid)
  }

  /** Notes that the address of a peer has passed to a process of another cluster. */
  replaced(pid: Pid): void {
    if (!this.isPermanent(pid) && !this.isPresent(pid)) this.#forget(pid)
  }

  readonly #onLink = ({ goodbye, state }: Link, pid: Pid): void => {
    const peer = this.peers.get(pid)
    if (peer === undefined) return
    if (goodbye) this.left.next(peer)
    if (goodbye && !this.isPermanent(pid)) {
      if (!peer.occasional) remember(this.#departedMs, peer.endpoint, this.#nowMs(), DEPARTED_MAX)
      this.#forget(pid)
    } else if (state === 'up') this.#reset(pid)
    else if (state === 'down' && this.#unreached.get(pid) === 'connecting') {
      this.#unreached.set(pid, 'failed')
      this.doubted.next(peer)
    }
  }

  #tick(graceMs: number): void {
    const { value: links } = this.#node.links
    for (const pid of [...this.#absentTicks.keys(), ...this.#unreached.keys()]) {
      if (!this.peers.has(pid)) this.#reset(pid)
    }
    for (const peer of [...this.peers.values()]) {
      const { pid, occasional } = peer
      const state = links.get(pid)?.state ?? 'down'
      if (state !== 'down') continue
      const ticks = (this.#absentTicks.get(pid) ?? 0) + 1
      this.#absentTicks.set(pid, ticks)
      if ((ticks - 1) * TICK_MS >= graceMs && !this.isPermanent(pid)) {
        const incarnation = internalsOf(this.#node).incarnationOf(pid)
        this.#forget(pid)
        if (!occasional) this.lost.next({ ...peer, incarnation })
      } else if (!occasional && (ticks < EAGER_TICKS || ticks % EAGER_TICKS === 0)) {
        this.doubted.next(peer)
      }
    }
    this.ticked.next()
  }

  #forget(pid: Pid): void {
    this.#reset(pid)
    this.#peers.forget(pid)
  }

  #reset(pid: Pid): void {
    this.#absentTicks.delete(pid)
    this.#unreached.delete(pid)
  }
}
