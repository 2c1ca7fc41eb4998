/** With a bus, connects the publishers of a topic with its listeners, and with no other node. */
import { Subscription, filter, switchMap, take, timer } from 'rxjs'
import { countIn } from '../../../common/base/count-in.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Mesh } from '../association/mesh.ts'
import type { FlowCounters } from '../counters.ts'
import type { DirectoryRecord, RecordIndex } from '../directory/record.ts'
import {
  KEPT_BYTES,
  type Published,
  type Rendezvous,
  type TopicSender,
} from '../topics/rendezvous.ts'
import { BUSY_MS } from '../tuning.ts'
import type { BusDirectory } from './bus-directory.ts'

const POLL_MS = 10
/** A listener that cannot be connected must not hold up the others for longer. */
const POLLS_MAX = 200

/** The search for the listeners of one topic. */
interface Search {
  readonly topic: string
  readonly life: Subscription
  /** Undefined once the listeners are connected. */
  kept: { readonly message: Published; isHeard: boolean }[] | undefined
  /** The number of messages for which there was no room. */
  dropped: number
  isWanted: boolean
  /** Among members: how many of the kept messages each connected listener has got. */
  readonly served: Map<Pid, number> | undefined
}

/** Keeps the first messages of each topic until its listeners are connected. */
export class BusRendezvous implements Rendezvous, RecordIndex {
  readonly #mesh: Mesh
  readonly #bus: BusDirectory
  readonly #sender: TopicSender
  readonly #counters: FlowCounters
  /** By pid, its records on the bus that match a record of this node. */
  readonly #partners = new Map<Pid, number>()
  /** By pid and topic, the listeners that associations have brought. */
  readonly #connected = new Map<string, number>()
  readonly #searches = new Map<string, Search>()
  #keptBytes = 0
  #onFound: (() => void) | undefined

  constructor(mesh: Mesh, bus: BusDirectory, sender: TopicSender, counters: FlowCounters) {
    this.#mesh = mesh
    this.#bus = bus
    this.#sender = sender
    this.#counters = counters
  }

  uses(pid: Pid): boolean {
    return this.#partners.has(pid)
  }

  /** A peer that listens is never idle. */
  isStale(pid: Pid): boolean {
    return this.#mesh.peers.get(pid)?.state === 'idle' && !this.uses(pid)
  }

  /** A call would wait for the search, although its provider may not listen at all. */
  owes(): boolean {
    return false
  }

  isFinding(topic: string): boolean {
    return this.#searches.get(topic)?.kept !== undefined
  }

  added({ owner }: DirectoryRecord, former?: DirectoryRecord): void {
    if (former === undefined) countIn(this.#partners, owner.pid, 1)
    this.#mesh.reach(owner.pid)?.probe()
  }

  removed({ owner }: DirectoryRecord): void {
    countIn(this.#partners, owner.pid, -1)
  }

  loaded(): void {
    for (const search of this.#searches.values()) this.#serve(search)
  }

  countListener(topic: string, pid: Pid, by: 1 | -1): void {
    countIn(this.#connected, `${pid} ${topic}`, by)
  }

  findPublishers(name: string): ReturnType<Rendezvous['findPublishers']> {
    const stop = this.#bus.follow('publisher', name, this)
    return { found: this.#bus.loaded({ kind: 'publisher', name }), stop }
  }

  findListeners(name: string): () => void {
    const search = this.#searches.get(name) ?? this.#begin(name)
    search.isWanted = true
    return () => {
      search.isWanted = false
      if (search.kept === undefined) search.life.unsubscribe()
    }
  }

  keep(message: Published): boolean {
    const search = this.#searches.get(message.topic)
    if (this.#keptBytes >= this.#mesh.limits.bufBytes) {
      if (search === undefined) return false
      this.#serve(search)
      search.dropped++
      return search.served !== undefined && this.#sender.send(message)
    }
    this.#keptBytes += sizeOf(message)
    const entry = { message, isHeard: false }
    search?.kept?.push(entry)
    // The own listeners are known, and one that subscribes later must not get it.
    entry.isHeard = this.#sender.send(message, this.#mesh.self)
    if (search !== undefined) this.#serve(search)
    return true
  }

  whenFound(onFound: () => void): void {
    this.#onFound = this.#keptBytes > 0 ? onFound : undefined
    if (this.#keptBytes === 0) onFound()
  }

  close(): void {
    this.#onFound = undefined
    for (const search of this.#searches.values()) {
      search.isWanted = false
      this.#release(search)
    }
  }

  #begin(name: string): Search {
    const { busRoster, peers } = this.#mesh
    // A member that has just answered is only busy, or its link is about to return.
    const isExpected = (pid: Pid): boolean =>
      busRoster !== undefined || peers.get(pid)?.isReachable === true
    const isSettled = (pid: Pid): boolean =>
      this.#connected.has(`${pid} ${name}`) || !isExpected(pid)
    const pollsMax = busRoster === undefined ? POLLS_MAX : BUSY_MS / POLL_MS
    const life = new Subscription(() => this.#searches.delete(name))
    const served = busRoster && new Map<Pid, number>()
    const search: Search = { topic: name, life, kept: [], dropped: 0, isWanted: true, served }
    this.#searches.set(name, search)
    life.add(this.#bus.follow('listener', name, this))
    const found = this.#bus.loaded({ kind: 'listener', name }).pipe(
      switchMap(() => timer(0, POLL_MS, this.#mesh.environment.scheduler)),
      filter((polls) => polls >= pollsMax || this.#bus.ownersOf('listener', name).every(isSettled)),
      take(1),
    )
    life.add(found.subscribe(() => this.#release(search)))
    return search
  }

  /** Sends the connected listeners what they lack, because a silent member prolongs the search. */
  #serve({ topic, kept, dropped, served }: Search): void {
    if (served === undefined || kept === undefined) return
    for (const association of this.#sender.receivers) {
      const { pid } = association
      if (pid === this.#mesh.pid || !this.#connected.has(`${pid} ${topic}`)) continue
      const isNew = !served.has(pid)
      if (isNew) served.set(pid, 0)
      // The position is read each time, because a subscriber of dead letters may publish meanwhile.
      for (let at = served.get(pid) ?? 0; at < kept.length; at = served.get(pid) ?? 0) {
        served.set(pid, at + 1)
        const entry = kept[at]
        if (entry && this.#sender.send(entry.message, association)) entry.isHeard = true
      }
      if (isNew && dropped > 0) this.#sender.reportDropped(topic, dropped, association)
    }
  }

  #release(search: Search): void {
    this.#serve(search)
    const isServed = search.served !== undefined
    // A subscriber of dead letters may add to the list meanwhile, which keeps the order.
    for (const { message, isHeard } of search.kept ?? []) {
      this.#keptBytes -= sizeOf(message)
      const isSent = !isServed && this.#sender.send(message, 'peers')
      if (!isSent && !isHeard) this.#counters.unheard++
    }
    if (!isServed && search.dropped > 0) this.#sender.reportDropped(search.topic, search.dropped)
    search.dropped = 0
    search.kept = undefined
    if (!search.isWanted) search.life.unsubscribe()
    if (this.#onFound !== undefined) this.whenFound(this.#onFound)
  }
}

function sizeOf({ cell }: Published): number {
  return KEPT_BYTES + cell.end - cell.start
}
