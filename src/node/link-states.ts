/**
 * Tracks the state of a node's link to each peer, and emits changes at most once per event loop
 * task.
 */
import { Observable } from 'rxjs'
import type { Link, LinkState, Links, Peer, Peers } from '../common/model/peer.ts'
import { ClusterError } from '../common/model/cluster-error.ts'
import type { ReadyOptions } from '../common/ports/mailbox.ts'
import { checkOptions, integerFrom, numberFrom } from '../common/model/check-arguments.ts'
import type { Environment } from '../common/ports/environment.ts'
import { LazySubject } from './subjects/lazy-subject.ts'
import { ReadOnlySubject } from '../common/handlers/read-only-subject.ts'
import type { Pid } from '../common/model/pid.ts'
import { scheduleAfter } from '../common/ports/long-timer.ts'
import { frozenMap } from '../common/base/frozen-map.ts'
import { describeLink, isUsable } from '../common/model/peer.ts'
import { closedForGood } from '../common/model/closed-error.ts'

const READY_OPTIONS = {
  optional: { count: integerFrom({ min: 0 }), timeoutMs: numberFrom({ min: 0 }) },
}
/** The most peers to list in a `NOT_READY` error message. */
const PEERS_NAMED_MAX = 20

/** A pending `ready()` subscription, which waits for `count` peers, or all peers if undefined. */
interface ReadyWaiter {
  readonly count: number | undefined
  readonly onReady: () => void
  readonly onClosed: () => void
}

const NO_LINKS: Links = frozenMap([])

/**
 * The link states of a node. Changes are batched, and the map is copied only when it is read or has
 * a subscriber. With 700 nodes in one process, a copy for every link change would take minutes.
 */
export class LinkStates {
  /** The read-only view that the application sees as `links`. */
  readonly published: ReadOnlySubject<Links>
  readonly #subject: LazySubject<Links>
  readonly #environment: Environment
  readonly #links = new Map<Pid, Link>()
  /** The links to occasional clients (peers that are usually absent). `ready` ignores them. */
  #clients: Map<Pid, Link> | undefined
  /** The last `Link` object created. Links with the same state, time and reason share it. */
  #latest: Link | undefined
  readonly #waiters = new Set<ReadyWaiter>()
  readonly #initial: LinkState
  #up = 0
  /** Whether any link has changed since the map was last emitted. */
  #changed = true
  #publishScheduled = false
  #ended = false

  constructor(environment: Environment, pids: Iterable<Pid>, initial: LinkState = 'connecting') {
    this.#initial = initial
    this.#environment = environment
    for (const pid of pids) this.#links.set(pid, this.#link('connecting', this.#nowMs(), undefined))
    this.#subject = new LazySubject<Links>(NO_LINKS, () => this.#publish())
    this.published = new ReadOnlySubject(this.#subject)
  }

  set(pid: Pid, state: LinkState, reason?: string, goodbye: boolean = false): void {
    const links = this.#clients?.has(pid) === true ? this.#clients : this.#links
    const previous = links.get(pid)
    // Keep reporting `idle` while a lazy link connects on demand, so that the node stays ready.
    if (previous?.state === 'idle' && state === 'connecting' && reason === undefined) return
    const sameState = previous?.state === state
    if (sameState && previous.reason === reason && (previous.goodbye === true) === goodbye) return
    const link = this.#link(state, sameState ? previous.sinceMs : this.#nowMs(), reason)
    links.set(pid, goodbye ? Object.freeze({ ...link, goodbye }) : link)
    if (links === this.#links)
      this.#up += Number(isUsable(state)) - Number(isUsable(previous?.state))
    else if (!isConnected(state) && !isConnected(previous?.state)) return
    this.#schedulePublish()
  }

  /** Starts tracking a peer's link, unless it is tracked already. */
  add({ pid, occasional }: Peer): void {
    const links = occasional ? (this.#clients ??= new Map()) : this.#links
    if (links.has(pid)) return
    // Keep the link state of a peer whose `occasional` flag has changed.
    const former = this.#links.get(pid) ?? this.#clients?.get(pid)
    if (former !== undefined) this.remove(pid)
    if (occasional) links.set(pid, former ?? this.#link('down', this.#nowMs(), undefined))
    else this.set(pid, former?.state ?? this.#initial, former?.reason, former?.goodbye)
  }

  /** Stops tracking the link to a removed peer. */
  remove(pid: Pid): void {
    if (isUsable(this.#links.get(pid)?.state)) this.#up--
    if (this.#links.delete(pid) || this.#clients?.delete(pid)) this.#schedulePublish()
  }

  /** Updates the tracked links to match `peers`. */
  syncPeers(peers: Peers): void {
    const known = [...this.#links.keys(), ...(this.#clients?.keys() ?? [])]
    for (const pid of known) if (!peers.has(pid)) this.remove(pid)
    for (const peer of peers.values()) this.add(peer)
  }

  /**
   * Emits once and completes when `count` peers are up. Errors with `CLOSED` if the node closes
   * first, or with `NOT_READY` after `timeoutMs`.
   */
  ready(options: number | ReadyOptions = {}): Observable<Links> {
    const given = typeof options === 'number' ? { count: options } : options
    checkOptions('ready', given, READY_OPTIONS)
    const { count, timeoutMs = Infinity }: ReadyOptions = given
    return new Observable((subscriber) => {
      const waiter: ReadyWaiter = {
        count,
        onReady: () => {
          subscriber.next(this.published.value)
          subscriber.complete()
        },
        onClosed: () => {
          const message = 'the node was closed before its peers came up'
          subscriber.error(closedForGood(message))
        },
      }
      if (this.#ended) waiter.onClosed()
      // If an emission is already scheduled, wait for it, so that all waiters complete together.
      else if (!this.#publishScheduled && this.#isReady(waiter)) waiter.onReady()
      else {
        this.#waiters.add(waiter)
        subscriber.add(() => this.#waiters.delete(waiter))
        const onTimeout = (): void => subscriber.error(this.#notReady(count, timeoutMs))
        subscriber.add(scheduleAfter(this.#environment.scheduler, onTimeout, timeoutMs))
      }
    })
  }

  #notReady(count: number | undefined, timeoutMs: number): ClusterError {
    const missing = [...this.#links].filter(([, { state }]) => !isUsable(state))
    const issues = missing.map(([pid, link]) => `peer ${pid} is ${describeLink(link)}`)
    const tooFewUp = count === 1 ? 'no peer is up' : `fewer than ${count} peers are up`
    const wanted = count === undefined ? 'not all peers are up' : tooFewUp
    const { size } = this.#links
    const tooFew = `the node has only ${size} ${size === 1 ? 'peer' : 'peers'}`
    const reasons = count !== undefined && count > size ? [tooFew] : []
    const named = [...reasons, ...issues.slice(0, PEERS_NAMED_MAX)].join(', ')
    const others = issues.length - PEERS_NAMED_MAX
    const more = others > 0 ? ` and ${others} more` : ''
    const message = `${wanted} after ${timeoutMs} ms: ${named}${more}`
    return new ClusterError('NOT_READY', message, { issues })
  }

  end(): void {
    this.#publish()
    this.#ended = true
    for (const waiter of [...this.#waiters]) waiter.onClosed()
    this.#subject.complete()
  }

  /**
   * Returns the time in whole milliseconds, because V8 stores small integers without allocating.
   */
  #nowMs(): number {
    return Math.floor(this.#environment.monotonicMs())
  }

  #link(state: LinkState, sinceMs: number, reason: string | undefined): Link {
    const { state: latestState, sinceMs: latestMs, reason: latestReason } = this.#latest ?? {}
    if (latestState !== state || latestMs !== sinceMs || latestReason !== reason) {
      this.#latest = Object.freeze(
        reason === undefined ? { state, sinceMs } : { state, sinceMs, reason },
      )
    }
    return this.#latest as Link
  }

  #isReady({ count }: ReadyWaiter): boolean {
    return this.#up >= (count ?? this.#links.size)
  }

  #schedulePublish(): void {
    this.#changed = true
    if (this.#publishScheduled || !this.#isObserved()) return
    this.#publishScheduled = true
    this.#environment.scheduler.schedule(() => {
      this.#publishScheduled = false
      if (this.#ended) return
      this.#publish()
      for (const waiter of [...this.#waiters]) if (this.#isReady(waiter)) waiter.onReady()
    })
  }

  #isObserved(): boolean {
    if (this.#subject.observed) return true
    for (const waiter of this.#waiters) if (this.#isReady(waiter)) return true
    return false
  }

  #publish(): void {
    if (!this.#changed || this.#ended) return
    this.#changed = false
    const clients = [...(this.#clients ?? [])]
      .filter(([, { state }]) => isConnected(state))
      .map(([pid, link]) => [pid, Object.freeze({ ...link, occasional: true })] as const)
    this.#subject.next(frozenMap(clients.length > 0 ? [...this.#links, ...clients] : this.#links))
  }
}

function isConnected(state: LinkState | undefined): boolean {
  return state === 'up' || state === 'unresponsive'
}
