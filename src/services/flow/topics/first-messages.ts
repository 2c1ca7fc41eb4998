/**
 * The lookup of listeners among nodes with direct connections.
 *
 * A node exchanges records only once it uses services or topics. So at its first message it knows
 * no listener, although some may have been ready for long. It therefore keeps its first messages,
 * and gives them to each peer whose records arrive. One lookup serves all topics, and ends when all
 * reachable peers have sent their records, or after 10 s.
 */
import { Subscription, noop, of, race, timer } from 'rxjs'
import { countIn } from '../../../common/base/count-in.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association } from '../association/association.ts'
import type { FlowPeer } from '../association/flow-peer.ts'
import type { Mesh } from '../association/mesh.ts'
import type { FlowCounters } from '../counters.ts'
import type { Directory } from '../directory/directory.ts'
import { KEPT_BYTES, type Published, type Rendezvous, type TopicSender } from './rendezvous.ts'

/**
 * The longest that the lookup waits for the records of peers. It is longer than an attempt to
 * connect.
 */
const KEEP_MS_MAX = 10_000

/**
 * Sends a node's first messages to the known listeners at once, and to each further peer when its
 * records come.
 */
export class FirstMessages implements Rendezvous {
  readonly #mesh: Mesh
  readonly #directory: Directory
  readonly #sender: TopicSender
  readonly #counters: FlowCounters
  readonly #kept: { readonly message: Published; isHeard: boolean }[] = []
  /**
   * By topic, the number of messages that went only to the known listeners, for lack of room to
   * keep them. Later listeners are told that they missed them.
   */
  readonly #unkept = new Map<string, number>()
  readonly #loaded = new Set<Pid>()
  /** The peers to which a call waits to leave, so that it does not overtake their kept messages. */
  readonly #owed = new Set<Pid>()
  #keptBytes = 0
  /**
   * The lookup. It is undefined before the first publisher, and closed once the peers' records are
   * in.
   */
  #finding: Subscription | undefined

  constructor(mesh: Mesh, directory: Directory, sender: TopicSender, counters: FlowCounters) {
    this.#mesh = mesh
    this.#directory = directory
    this.#sender = sender
    this.#counters = counters
  }

  findListeners(): () => void {
    if (this.#finding !== undefined) return noop
    const finding = (this.#finding = new Subscription(() => this.#forget()))
    const expired = timer(KEEP_MS_MAX, this.#mesh.environment.scheduler)
    finding.add(race(this.#directory.synced(), expired).subscribe(() => finding.unsubscribe()))
    return noop
  }

  findPublishers(): ReturnType<Rendezvous['findPublishers']> {
    return { found: of(undefined), stop: noop }
  }

  isFinding(): boolean {
    return this.#finding?.closed === false
  }

  keep(message: Published): boolean {
    const isKept = this.#keptBytes < this.#mesh.limits.bufBytes
    const entry = { message, isHeard: false }
    // The message is kept before it is sent, because a subscriber of dead letters may publish the
    // next meanwhile.
    if (isKept) this.#kept.push(entry)
    else countIn(this.#unkept, message.topic, 1)
    this.#keptBytes += KEPT_BYTES + message.cell.end - message.cell.start
    entry.isHeard = this.#sender.send(message)
    if (!isKept && !entry.isHeard) this.#counters.unheard++
    return true
  }

  keptFor(pid: Pid): Published['cell'][] {
    return this.isStale(pid) ? this.#kept.map(({ message }) => message.cell) : []
  }

  get keptCounts(): ReadonlyMap<string, number> {
    const counts = new Map(this.#unkept)
    for (const { message } of this.#kept) countIn(counts, message.topic, 1)
    return counts
  }

  countListener(): void {}

  loaded(association: Association): void {
    if (this.#finding?.closed === true || this.#loaded.has(association.pid)) return
    if (this.#finding === undefined) this.#forgetFormerPeers()
    this.#loaded.add(association.pid)
    for (const entry of [...this.#kept]) {
      if (this.#sender.send(entry.message, association)) entry.isHeard = true
    }
    for (const [topic, count] of this.#unkept) this.#sender.reportDropped(topic, count, association)
    if (this.#owed.delete(association.pid)) this.#mesh.changed(association.pid)
  }

  uses(): boolean {
    return false
  }

  /**
   * Returns whether a peer's records are still missing. It gets no single messages then, but all
   * kept ones later.
   */
  isStale(pid: Pid): boolean {
    return this.isFinding() && pid !== this.#mesh.pid && !this.#loaded.has(pid)
  }

  owes(pid: Pid): boolean {
    if (this.#kept.length === 0 || !this.isStale(pid)) return false
    this.#owed.add(pid)
    return true
  }

  whenFound(onFound: () => void): void {
    if (this.#kept.length === 0) onFound()
    else this.#finding?.add(onFound)
  }

  close(): void {
    this.#finding?.unsubscribe()
  }

  /**
   * Forgets the former peers among those whose records have come. A node that never publishes would
   * otherwise remember every peer that it has had.
   */
  #forgetFormerPeers(): void {
    const { peers } = this.#mesh
    if (this.#loaded.size <= 2 * peers.size) return
    for (const pid of this.#loaded) if (!peers.has(pid)) this.#loaded.delete(pid)
  }

  /** Returns whether a peer may run, but has not said whether it listens. */
  #mayListen({ pid, isReachable, isBusy, association }: FlowPeer): boolean {
    if (this.#loaded.has(pid)) return false
    if (isReachable || isBusy || association !== undefined) return true
    return this.#mesh.listen().link(pid)?.isMainLost === true
  }

  #forget(): void {
    const mayHaveMissed = [...this.#mesh.peers.values()].some((peer) => this.#mayListen(peer))
    this.#sender.onLookupEnded(mayHaveMissed ? [...this.keptCounts.keys()] : [])
    this.#counters.unheard += this.#kept.splice(0).filter(({ isHeard }) => !isHeard).length
    this.#unkept.clear()
    this.#loaded.clear()
    for (const pid of this.#owed) this.#mesh.changed(pid)
    this.#owed.clear()
  }
}
