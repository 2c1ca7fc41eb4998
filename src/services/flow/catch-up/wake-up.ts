/**
 * Catches up on retained topics after a long stall, or after an outage in which the node lost every
 * peer.
 *
 * Other nodes may have owned this node's `oneOf` keys in the meantime. A handler that used the
 * stale maps would overwrite their writes. So the node delays calls to its services, for up to
 * `CATCH_UP_MS`, until these steps are done:
 *
 * 1. Each peer has confirmed its association (session), or has begun a new one. If a peer had
 *    declared the node lost, the node hides its services, so that its keys stay where they are.
 * 2. Each topic has fetched from those peers.
 * 3. The peers see the services again, and so have stopped writing the node's keys themselves.
 */
import { EMPTY, type Observable, Subject, type Subscription, concat, defer, from } from 'rxjs'
import { endWith, ignoreElements, merge, mergeMap, startWith, switchMap } from 'rxjs'
import { race, repeat, takeWhile, tap, timer } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association, Loss } from '../association/association.ts'
import type { Flow } from '../flow.ts'
import type { Entry } from '../retained/history/entry.ts'
import { CATCH_UP_MS } from '../tuning.ts'

/** What the catch-up needs from a retained topic. */
export interface Topic {
  readonly keepers: ReadonlyMap<Pid, unknown>
  readonly patterns: readonly string[]
  entriesOf(pattern: string): readonly Entry[]
  fetchAll(isAwaited: (pid: Pid) => boolean): Observable<never>
  refreshAll(): void
}

/**
 * Makes a node that was stalled or cut off catch up on its retained topics before it serves calls.
 */
export class WakeUp {
  /** Emits when the state of a peer has changed. */
  readonly changes = new Subject<void>()
  readonly #flow: Flow
  readonly #topics: ReadonlyMap<string, Topic>
  readonly #stalls = new Subject<void>()
  /**
   * The peers that had a session with this node when it stalled. Undefined unless the node is
   * catching up.
   */
  #known: Set<Pid> | undefined
  #awaited: readonly Pid[] = []

  constructor(flow: Flow, topics: ReadonlyMap<string, Topic>, lifetime: Subscription) {
    this.#flow = flow
    this.#topics = topics
    lifetime.add(this.#stalls.pipe(switchMap(() => this.#catchUp())).subscribe(() => this.#end()))
    lifetime.add(flow.mesh.busRoster?.returns.subscribe(() => this.#onGivenUp()))
  }

  /** The peers that have yet to confirm that their session with this node survived the stall. */
  get awaited(): readonly Pid[] {
    this.#flow.mesh.noticeStall()
    return this.#awaited
  }

  get isCatchingUp(): boolean {
    return this.#known !== undefined
  }

  begin(lost: readonly Association[] = []): void {
    if (this.#topics.size === 0) return
    const { mesh, providers } = this.#flow
    this.#known ??= new Set()
    for (const { pid } of [...mesh.associations, ...lost]) this.#known.add(pid)
    providers.gate.setBehind(true)
    this.#stalls.next()
  }

  lost(association: Association, { reason, isByPeer }: Loss): void {
    const { directory, providers, mesh } = this.#flow
    // With `joinCluster` on NATS, ignore a peer that ends a newly opened session. That is common
    // after an outage, and is no sign of a stall.
    const isNewOnBus = mesh.busRoster !== undefined && !directory.hasConfirmed(association, 0)
    // If a peer has declared this node lost, catch up even after a short stall, since slow links
    // can prolong the absence.
    if (!this.#known && isByPeer && !isNewOnBus && directory.isInDoubt(association))
      this.begin([association])
    if (reason === 'closed') this.#known?.delete(association.pid)
    else if (this.#known?.has(association.pid)) providers.withholdOffers()
  }

  /**
   * Starts the catch-up after this node had lost all its peers. No peer depends on its services at
   * this point, so pausing them is harmless.
   */
  beginAlone(): void {
    if (this.#known !== undefined) return
    this.#flow.providers.withholdOffers()
    this.begin()
  }

  /**
   * Starts the catch-up after the other cluster members on NATS have declared this node lost, and
   * so have dropped its service offers.
   */
  #onGivenUp(): void {
    if (this.#topics.size === 0) return
    this.#flow.providers.withholdOffers()
    this.begin()
  }

  /**
   * Waits for the peers to confirm, fetches from them, and advertises the services again. Emits
   * when that is done, or at the timeout.
   */
  #catchUp(): Observable<unknown> {
    const { mesh, directory, providers } = this.#flow
    const confirmations = merge(this.changes, directory.answers).pipe(
      startWith(undefined),
      tap(() => this.#await([...mesh.peers.keys()].filter((pid) => this.#hasYetToConfirm(pid)))),
      takeWhile(() => this.#awaited.length > 0),
    )
    const fetches = defer(() => from([...this.#topics.values()])).pipe(
      mergeMap((topic) => topic.fetchAll((pid) => mesh.isOnDemand || this.#counts(pid))),
    )
    // With `joinCluster` on NATS, wait for the directory to load and then fetch again. Members that
    // joined in the meantime are not known to retain a topic until their records arrive.
    const newcomers = defer(() => (mesh.busRoster ? concat(directory.synced(), fetches) : EMPTY))
    // With `maxStallMs`, wait for two rounds of confirmations. A replay slows the link, so a peer's
    // last write could otherwise arrive after the next call for the same key.
    const confirmed = defer(() => directory.confirmed()).pipe(repeat(mesh.hasOfflineQueues ? 2 : 1))
    const offers = defer(() => (providers.offerAgain() ? confirmed : EMPTY))
    // At the timeout, also check for another stall, which restarts the steps.
    const limit = timer(CATCH_UP_MS, mesh.environment.scheduler).pipe(tap(() => mesh.noticeStall()))
    const steps = concat(confirmations, fetches, newcomers, offers).pipe(
      ignoreElements(),
      endWith(true),
    )
    return race(steps, limit.pipe(tap(() => this.#warnOfLimit())))
  }

  #warnOfLimit(): void {
    const { pid, environment } = this.#flow.mesh
    const silent = this.#awaited.length === 0 ? '' : ` (no answer from ${this.#awaited.join(', ')})`
    environment.warn?.(
      `node ${pid} was frozen or cut off, and has not caught up on its retained topics within ` +
        `${CATCH_UP_MS} ms${silent}: it serves again, and may overwrite newer values`,
    )
  }

  /**
   * Returns whether the catch-up waits for a peer. It also waits for an unreachable peer that was
   * connected before the stall, because all links are down just after a stall.
   */
  #counts(pid: Pid): boolean {
    const peer = this.#flow.mesh.peers.get(pid)
    if (peer === undefined) return false
    return peer.isReachable || (peer.state === 'away' && this.#known?.has(pid) === true)
  }

  #hasYetToConfirm(pid: Pid): boolean {
    const association = this.#flow.mesh.peers.get(pid)?.association
    return this.#counts(pid) && !(association && this.#flow.directory.isCurrent(association))
  }

  #await(pids: readonly Pid[]): void {
    this.#awaited = pids
    for (const topic of this.#topics.values()) topic.refreshAll()
  }

  #end(): void {
    const { mesh, providers } = this.#flow
    this.#known = undefined
    this.#await([])
    providers.offerAgain()
    // Resume calls in a microtask, because the stall may have been detected while a call was about
    // to start.
    mesh.environment.microtask(() => providers.gate.setBehind(this.#known !== undefined))
  }
}
