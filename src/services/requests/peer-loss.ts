/**
 * Notifies watchers when a peer is removed or its link goes down, using one shared subscription.
 */
import type { Links, Peers } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import { subscribeBare } from '../../common/runtime/subscriber-context.ts'
import { Subscription } from 'rxjs'

/** The parts of a mailbox that `PeerLossMonitor` observes. */
export type WatchedMailbox = Pick<Mailbox, 'peers' | 'links'>

/** Is notified when a peer is removed, or when its link goes from up to down. */
export interface PeerWatcher {
  /** @param failsDeliveries whether the mailbox is about to fail its deliveries to that peer */
  onPeerLost(message: string, failsDeliveries: boolean): void
}

const instances = new WeakMap<WatchedMailbox['links'], PeerLossMonitor>()

/**
 * Watches the peers of one mailbox. It subscribes to `peers` and `links` while there is a watcher.
 * For a node it stays subscribed, which saves two subscriptions per sequential request.
 */
export class PeerLossMonitor {
  readonly #mailbox: WatchedMailbox
  readonly #watchers = new Map<Pid, Set<PeerWatcher>>()
  readonly #isOfNode: boolean
  #subscription: Subscription | undefined
  #peers: Peers
  #links: Links

  private constructor(mailbox: WatchedMailbox) {
    this.#mailbox = mailbox
    this.#isOfNode = [mailbox.peers, mailbox.links].every((part) => servicesOf(part) !== undefined)
    this.#peers = mailbox.peers.value
    this.#links = mailbox.links.value
  }

  /** Returns the monitor that all watchers of a mailbox share. */
  static of(mailbox: WatchedMailbox): PeerLossMonitor {
    const existing = instances.get(mailbox.links)
    if (existing !== undefined && existing.#mailbox.peers === mailbox.peers) return existing
    const monitor = new PeerLossMonitor(mailbox)
    instances.set(mailbox.links, monitor)
    return monitor
  }

  add(pid: Pid, watcher: PeerWatcher): void {
    const watchers = this.#watchers.get(pid)
    if (watchers === undefined) this.#watchers.set(pid, new Set<PeerWatcher>().add(watcher))
    else watchers.add(watcher)
    if (this.#subscription === undefined) this.#subscribe()
  }

  remove(pid: Pid, watcher: PeerWatcher): void {
    const watchers = this.#watchers.get(pid)
    if (watchers?.delete(watcher) !== true || watchers.size > 0) return
    this.#watchers.delete(pid)
    if (this.#watchers.size > 0 || this.#isOfNode) return
    this.#subscription?.unsubscribe()
    this.#subscription = undefined
  }

  #subscribe(): void {
    const { peers, links } = this.#mailbox
    this.#peers = peers.value
    this.#links = links.value
    this.#subscription = new Subscription()
    // Subscribe without an async context, because each watcher restores its own.
    this.#subscription.add(subscribeBare(peers, (current) => this.#onPeers(current)))
    this.#subscription.add(subscribeBare(links, (current) => this.#onLinks(current)))
  }

  #onPeers(current: Peers): void {
    const previous = this.#peers
    if (current === previous) return
    this.#peers = current
    for (const pid of [...this.#watchers.keys()]) {
      if (previous.has(pid) && !current.has(pid))
        this.#notify(pid, `peer ${pid} was removed`, this.#isOfNode)
    }
  }

  #onLinks(current: Links): void {
    const previous = this.#links
    if (current === previous) return
    this.#links = current
    for (const pid of [...this.#watchers.keys()]) {
      const state = previous.get(pid)?.state
      // Ignore a link that was never up: it may still connect within the timeout.
      const wasUp = state === 'up' || state === 'unresponsive'
      const hasLeft = previous.get(pid)?.occasional === true && !current.has(pid)
      if (hasLeft || (wasUp && current.get(pid)?.state === 'down'))
        this.#notify(pid, `the link to peer ${pid} went down`)
    }
  }

  #notify(pid: Pid, message: string, failsDeliveries = false): void {
    for (const watcher of [...(this.#watchers.get(pid) ?? [])])
      watcher.onPeerLost(message, failsDeliveries)
  }
}
