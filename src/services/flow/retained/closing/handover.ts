/**
 * Lets a closing node repair the gaps that it has caused.
 *
 * A full queue drops messages, and tells the peer so. A keeper then fetches them from their
 * publisher, which must still be there. So the node notes a *pending handover* for that peer and
 * subject, until it has answered a fetch that began later. It goes on answering while it closes,
 * and waits for that. This needs nothing new of the peer. A peer that closes withdraws its
 * listeners and its presence, so no handover to it is pending.
 */
import { Subscription, filter, first, interval, race, take, timer } from 'rxjs'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Association, Loss } from '../../association/association.ts'
import { FEATURE, MESSAGE } from '../../association/packet.ts'
import type { Flow } from '../../flow.ts'
import type { FeedHost } from '../feeds/feed.ts'
import type { Origin } from '../history/entry.ts'
import { KEEPERS } from '../fetching/fetch.ts'

/**
 * How often a closing node checks whether a handover is still pending. Small beside any
 * `closeTimeoutMs`.
 */
const POLL_MS = 10
/** How long a closing node waits for the keepers to confirm. Above a round trip between regions. */
const CONFIRM_MS = 500

/**
 * What the handover needs of a topic. Its `keepers` no longer change once the node's subscriptions
 * have completed.
 */
type Topic = Pick<FeedHost, 'keepers'> & { versionOfAnswer(): number }

/** The retained messages of one subject that a peer's queue has dropped. */
interface PendingHandover {
  count: number
  /**
   * This node's logical clock at the last drop. An answer with this clock or a later one has the
   * messages.
   */
  clock: number
}

/**
 * The pending handovers of one topic to one peer, by subject. Only subjects of the history are in
 * it.
 */
type PendingBySubject = Map<string, PendingHandover>

/**
 * Notes which retained messages each peer has yet to fetch, and lets a close wait for those
 * fetches.
 */
export class Handover {
  readonly #flow: Flow
  readonly #topics: ReadonlyMap<string, Topic>
  /** The pending handovers, by peer and topic. A topic that has none left is removed. */
  readonly #pending = new Map<Association, Map<string, PendingBySubject>>()
  /** The peers that were reachable when the handover began. It waits for no other. */
  #reachable: readonly Association[] | undefined
  /** By reachable peer, the topics of which it still lacked messages at the last check. */
  readonly #lacking = new Map<Association, readonly string[]>()
  readonly #lifetime = new Subscription()

  constructor(flow: Flow, topics: ReadonlyMap<string, Topic>) {
    this.#flow = flow
    this.#topics = topics
    // On a bus, a node learns of keepers only while it follows their presence. The topics stop
    // following it before the handover, so the handover follows it too.
    this.#lifetime.add(flow.directory.follow('presence', KEEPERS.name, flow.presences))
  }

  /**
   * Notes that a peer's queue has dropped a message of a subject.
   *
   * @param countMax how many messages of a subject are retained
   */
  noteDropped(
    to: Association,
    topic: string,
    subject: string,
    clock: number,
    countMax: number,
  ): void {
    if (to.pid === this.#flow.mesh.pid) return
    const topics = this.#pending.get(to) ?? new Map<string, PendingBySubject>()
    const bySubject = topics.get(topic) ?? new Map<string, PendingHandover>()
    const count = Math.min(countMax, (bySubject.get(subject)?.count ?? 0) + 1)
    this.#pending.set(to, topics.set(topic, bySubject.set(subject, { count, clock })))
  }

  /**
   * Drops the pending handovers of a subject that has left the history, and so can no longer be
   * fetched.
   */
  forget(topic: string, subject: string): void {
    for (const to of this.#pending.keys()) this.removePending(to, topic, subject, Infinity)
  }

  /**
   * Notes that a peer has fetched a subject as it was at `clock`, which repairs the drops up to
   * then.
   */
  removePending(to: Association, topic: string, subject: string, clock: number): void {
    const topics = this.#pending.get(to)
    const bySubject = topics?.get(topic)
    if (bySubject === undefined || (bySubject.get(subject)?.clock ?? Infinity) > clock) return
    bySubject.delete(subject)
    if (bySubject.size === 0) topics?.delete(topic)
  }

  /**
   * Removes the pending handovers of all subjects of a finished answer. A closing node first waits
   * until the answer has arrived.
   */
  answered(to: Association, topic: string, subjects: () => string[], clock: number): void {
    if (this.#pending.get(to)?.has(topic) !== true) return
    const remove = (): void =>
      subjects().forEach((one) => this.removePending(to, topic, one, clock))
    if (!this.#flow.isEnded) return remove()
    const { window } = to
    this.#poll(() => to.isFlushed && window.acknowledged === window.sent, remove)
  }

  lost(to: Association, { reason }: Loss): void {
    for (const topic of reason === 'closed' ? [] : (this.#lacking.get(to) ?? [])) {
      const pending = [...(this.#pending.get(to)?.get(topic)?.values() ?? [])]
      if (pending.length > 0 || this.#isQueued(to, topic)) this.#warn(to, topic, pending, true)
    }
    this.#pending.delete(to)
  }

  /**
   * Calls back once every reachable keeper has fetched the dropped messages of the subjects that it
   * follows.
   */
  whenDone(onDone: () => void): void {
    const isDone = (): boolean =>
      [...this.#check()].every(([to, topics]) => !topics.some((one) => this.#hasPending(to, one)))
    if (isDone()) onDone()
    else this.#poll(isDone, onDone)
  }

  /**
   * The keepers of all topics. The close serves them first, because their maps wait for the
   * farewell.
   */
  get keepers(): ReadonlySet<Pid> {
    return new Set([...this.#topics.values()].flatMap(({ keepers }) => [...keepers.keys()]))
  }

  /**
   * Tells the keepers that this node has released an idle topic, and goes on running. The farewell
   * names nobody, which lets them repair at once.
   */
  released(name: string, { keepers }: Topic): void {
    for (const [pid, incarnation] of keepers) {
      const to = this.partnerOf({ pid, incarnation })
      if (to !== undefined) this.#flow.mesh.reach(pid)
      to?.send([MESSAGE.farewell, name, 0, ''])
    }
  }

  /**
   * Returns the association with a process, or undefined if there is none or its release has no
   * farewells.
   */
  partnerOf({ pid, incarnation }: Origin): Association | undefined {
    const to = this.#flow.mesh.peers.get(pid)?.association
    return to?.incarnation === incarnation && to.features & FEATURE.farewell ? to : undefined
  }

  /**
   * Asks the keepers to confirm what was sent, and then sends the farewell to those that have.
   *
   * @param leftMs what is left of `closeTimeoutMs`
   */
  sayFarewell(leftMs: number, onDone: () => void): void {
    const { mesh, directory } = this.#flow
    const topics = [...this.#topics].map(([name, topic]) => {
      const partners = [...topic.keepers]
        .flatMap(([pid, incarnation]) => this.partnerOf({ pid, incarnation }) ?? [])
        .filter((to) => !this.#isQueued(to, name) && !this.#hasPending(to, name))
      return { name, topic, partners }
    })
    const asked = new Set(topics.flatMap(({ partners }) => partners))
    if (asked.size === 0) return onDone()
    for (const { pid } of asked) mesh.reach(pid)
    const expired = timer(Math.min(CONFIRM_MS, leftMs / 4), mesh.environment.scheduler)
    const byAll = directory.confirmed()
    const { version } = directory
    const byAsked = directory.answers.pipe(
      filter(() => [...asked].every((to) => directory.hasConfirmed(to, version))),
    )
    const confirmed = race(byAll, byAsked, expired).pipe(take(1))
    const tell = (): void => {
      for (const { name, topic, partners } of topics) {
        const served = partners.filter((to) => directory.hasConfirmed(to, version))
        const pids = served.map(({ pid }) => pid).join(' ')
        for (const to of served) to.send([MESSAGE.farewell, name, topic.versionOfAnswer(), pids])
      }
      onDone()
    }
    this.#lifetime.add(confirmed.subscribe(tell))
  }

  /**
   * Stops waiting, and warns of the retained messages that are still to be fetched, or still
   * queued.
   *
   * @returns by peer, the topics of those warnings
   */
  end(): ReadonlyMap<Association, readonly string[]> {
    const lacking = new Map(this.#check())
    for (const [to, topics] of lacking) {
      for (const topic of topics)
        this.#warn(to, topic, [...this.#pendingOf(to, topic)], to.carrier.isAway)
    }
    this.#lacking.clear()
    this.#lifetime.unsubscribe()
    return lacking
  }

  #check(): ReadonlyMap<Association, readonly string[]> {
    const { associations, pid } = this.#flow.mesh
    this.#reachable ??= [...associations].filter((one) => one.pid !== pid && !one.carrier.isAway)
    for (const to of this.#reachable) {
      const lacks = (topic: string): boolean =>
        this.#hasPending(to, topic) || (this.#isQueued(to, topic) && this.#isKeeper(to, topic))
      this.#lacking.set(to, [...this.#topics.keys()].filter(lacks))
    }
    return this.#lacking
  }

  #hasPending(to: Association, topic: string): boolean {
    return this.#pending.get(to)?.has(topic) === true && !this.#pendingOf(to, topic).next().done
  }

  #isQueued(to: Association, topic: string): boolean {
    return this.#flow.publishers.queueOf(to)?.has(topic) === true
  }

  /**
   * Yields the pending handovers of one topic to a peer, but only for the subjects that the peer
   * still follows.
   */
  *#pendingOf(to: Association, topic: string): Generator<PendingHandover> {
    if (!this.#isKeeper(to, topic)) return
    for (const [subject, pending] of this.#pending.get(to)?.get(topic) ?? [])
      if (this.#flow.publishers.listenersOf(topic, subject).includes(to)) yield pending
  }

  #isKeeper({ pid }: Association, topic: string): boolean {
    return this.#flow.presences.refsOf(KEEPERS.name, topic, pid).length > 0
  }

  #poll(holds: () => boolean, work: () => void): void {
    const polls = interval(POLL_MS, this.#flow.mesh.environment.scheduler)
    this.#lifetime.add(polls.pipe(first(holds)).subscribe(work))
  }

  #warn(to: Association, topic: string, pending: PendingHandover[], isLost: boolean): void {
    const advice = isLost ? 'check that node, and publish them again' : 'raise closeTimeoutMs'
    const { pid, environment } = this.#flow.mesh
    const unconfirmed = this.#flow.publishers.queueOf(to)?.unconfirmed(topic) ?? 0
    const count = pending.reduce((sum, one) => sum + one.count, unconfirmed)
    environment.warn?.(
      `node ${pid} is closing although node ${to.pid} lacks up to ${count} of its retained messages ` +
        `of topic "${topic}": ${advice}`,
    )
  }
}
