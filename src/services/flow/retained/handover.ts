/**
 * Lets a closing node repair the gaps that it has caused.
 *
 * A full queue drops messages, and tells the peer so. A keeper then fetches them from their publisher,
 * which must still be there. So the node notes what it *owes* each peer, until it has answered a fetch
 * that began later. It goes on answering while it closes, and waits for that. This needs nothing new
 * of the peer. A peer that closes withdraws its listeners and its presence, and so is owed nothing.
 */
import { Subscription, first, interval } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association, Loss } from '../association/association.ts'
import type { Flow } from '../flow.ts'
import { KEEPERS } from './fetch.ts'

/** Small beside any `closeTimeoutMs`. Only a node that owes something polls. */
const POLL_MS = 10

/** The dropped messages of one subject. */
interface Debt {
  count: number
  /** The node's clock at the last drop. A snapshot at this time or later has the messages. */
  clock: number
}

/** By subject, what one peer is owed of one topic. Only subjects of the history are in it. */
type Debts = Map<string, Debt>

/** The debts of all retained topics of a node. */
export class Handover {
  readonly #flow: Flow
  /** By peer and topic. No `Debts` is empty. */
  readonly #debts = new Map<Association, Map<string, Debts>>()
  /** The peers that were reachable when the handover began. No other is waited for. */
  #reachable: ReadonlySet<Association> | undefined
  /** The peers that the handover was waiting for at its last check. */
  #awaited: readonly Association[] = []
  readonly #life = new Subscription()

  constructor(flow: Flow) {
    this.#flow = flow
    // On a bus, this keeps the keepers known after the topics have ended.
    this.#life.add(flow.directory.follow('presence', KEEPERS.name, flow.presences))
  }

  /** @param countMax how many messages of a subject are retained */
  owe(to: Association, topic: string, subject: string, clock: number, countMax: number): void {
    if (to.pid === this.#flow.mesh.pid) return
    const topics = this.#debts.get(to) ?? new Map<string, Debts>()
    const debts = topics.get(topic) ?? new Map<string, Debt>()
    const count = Math.min(countMax, (debts.get(subject)?.count ?? 0) + 1)
    this.#debts.set(to, topics.set(topic, debts.set(subject, { count, clock })))
  }

  /** Notes that a subject has left the history. */
  forget(topic: string, subject: string): void {
    for (const to of this.#debts.keys()) this.settle(to, topic, subject, Infinity)
  }

  /** Notes that a peer has a subject as it was at `clock`. */
  settle(to: Association, topic: string, subject: string, clock: number): void {
    const topics = this.#debts.get(to)
    const debts = topics?.get(topic)
    if (debts === undefined || (debts.get(subject)?.clock ?? Infinity) > clock) return
    debts.delete(subject)
    if (debts.size === 0) topics?.delete(topic)
  }

  /** Settles the subjects of a whole answer. A closing node first waits until that has arrived. */
  answered(to: Association, topic: string, subjects: () => string[], clock: number): void {
    if (this.#debts.get(to)?.has(topic) !== true) return
    const settle = (): void => subjects().forEach((one) => this.settle(to, topic, one, clock))
    if (!this.#flow.isEnded) return settle()
    const { window } = to
    this.#poll(() => to.isFlushed && window.acknowledged === window.sent, settle)
  }

  lost(to: Association, { reason }: Loss): void {
    if (reason !== 'closed' && this.#awaited.includes(to)) {
      for (const [topic, debts] of this.#debts.get(to) ?? [])
        this.#warn(to.pid, topic, [...debts.values()], 0, 'check that node, and publish them again')
    }
    this.#debts.delete(to)
  }

  /** Calls back once no reachable keeper is owed anything that it follows. */
  whenDone(onDone: () => void): void {
    const reachable = [...(this.#reachable = this.#reachableNow())]
    const isOwed = (to: Association): boolean =>
      [...(this.#debts.get(to)?.keys() ?? [])].some((topic) => !this.#owed(to, topic).next().done)
    const isDone = (): boolean => (this.#awaited = reachable.filter(isOwed)).length === 0
    if (isDone()) onDone()
    else this.#poll(isDone, onDone)
  }

  /** Stops waiting, and warns of what is still owed or queued. */
  end(topics: readonly string[]): void {
    this.#awaited = []
    for (const to of this.#reachable ?? this.#reachableNow()) {
      const queue = this.#flow.publishers.queueOf(to)
      for (const topic of topics) {
        const owed = [...this.#owed(to, topic)]
        if (owed.length > 0 || (queue?.has(topic) === true && this.#isKeeper(to, topic)))
          this.#warn(to.pid, topic, owed, queue?.unconfirmed(topic) ?? 0, 'raise closeTimeoutMs')
      }
    }
    this.#life.unsubscribe()
  }

  /** Yields the debts of the subjects that a peer still keeps. */
  *#owed(to: Association, topic: string): Generator<Debt> {
    if (!this.#isKeeper(to, topic)) return
    for (const [subject, debt] of this.#debts.get(to)?.get(topic) ?? [])
      if (this.#flow.publishers.listenersOf(topic, subject).includes(to)) yield debt
  }

  #isKeeper({ pid }: Association, topic: string): boolean {
    return this.#flow.presences.hasEntry(KEEPERS.name, topic, pid)
  }

  #reachableNow(): Set<Association> {
    const { associations, pid } = this.#flow.mesh
    return new Set([...associations].filter((one) => one.pid !== pid && !one.carrier.isAway))
  }

  #poll(holds: () => boolean, work: () => void): void {
    const polls = interval(POLL_MS, this.#flow.mesh.environment.scheduler)
    this.#life.add(polls.pipe(first(holds)).subscribe(work))
  }

  #warn(to: Pid, topic: string, owed: Debt[], unconfirmed: number, advice: string): void {
    const { pid, environment } = this.#flow.mesh
    const count = owed.reduce((sum, debt) => sum + debt.count, unconfirmed)
    environment.warn?.(
      `node ${pid} is closing although node ${to} lacks up to ${count} of its retained messages ` +
        `of topic "${topic}": ${advice}`,
    )
  }
}
