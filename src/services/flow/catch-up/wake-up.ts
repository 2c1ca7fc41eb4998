/**
 * After a long stall, or an outage in which it had lost every peer, the keys of a node may have had
 * other owners. A handler that read its maps now would overwrite what those have written. So the
 * node starts no call until these steps are done:
 *
 * 1. Each peer has confirmed its association, or has begun a new one. If a peer has given the node
 *    up, the node withholds its offers, so that its keys stay where they are.
 * 2. Each topic has fetched from those peers.
 * 3. The peers know the offers again, and so have stopped writing the node's keys themselves.
 */
import { EMPTY, type Observable, Subject, type Subscription, concat, defer, from } from 'rxjs'
import { endWith, ignoreElements, merge, mergeMap, startWith, switchMap } from 'rxjs'
import { race, repeat, takeWhile, tap, timer } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association, Loss } from '../association/association.ts'
import type { Flow } from '../flow.ts'
import type { Entry } from '../retained/history/entry.ts'
import { CATCH_UP_MS } from '../tuning.ts'

/** What the catch-up needs of a retained topic. */
export interface Topic {
  readonly keepers: ReadonlyMap<Pid, unknown>
  readonly patterns: readonly string[]
  entriesOf(pattern: string): readonly Entry[]
  fetchAll(isAwaited: (pid: Pid) => boolean): Observable<never>
  refreshAll(): void
}

/** Lets a node that was frozen or cut off catch up on its retained topics before it serves. */
export class WakeUp {
  /** Emits when the state of a peer has changed. */
  readonly changes = new Subject<void>()
  readonly #flow: Flow
  readonly #topics: ReadonlyMap<string, Topic>
  readonly #stalls = new Subject<void>()
  /** The peers that had an association at the stall. Undefined unless the node is catching up. */
  #known: Set<Pid> | undefined
  #awaited: readonly Pid[] = []

  constructor(flow: Flow, topics: ReadonlyMap<string, Topic>, lifetime: Subscription) {
    this.#flow = flow
    this.#topics = topics
    lifetime.add(this.#stalls.pipe(switchMap(() => this.#catchUp())).subscribe(() => this.#end()))
    lifetime.add(flow.mesh.busRoster?.returns.subscribe(() => this.#onGivenUp()))
  }

  /** The peers that have yet to confirm their association since the stall. */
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
    // A peer that ends a new association on a bus is no sign of a stall: that is common after an
    // outage.
    const isNewOnBus = mesh.busRoster !== undefined && !directory.hasConfirmed(association, 0)
    // A peer that has given this node up starts the catch-up even after a short stall, since slow
    // links can prolong the absence.
    if (!this.#known && isByPeer && !isNewOnBus && directory.isInDoubt(association))
      this.begin([association])
    if (reason === 'closed') this.#known?.delete(association.pid)
    else if (this.#known?.has(association.pid)) providers.withholdOffers()
  }

  /**
   * Begins the catch-up of a node that had lost all its peers. None of them depends on its services
   * now, so pausing those harms nobody.
   */
  beginAlone(): void {
    if (this.#known !== undefined) return
    this.#flow.providers.withholdOffers()
    this.begin()
  }

  /**
   * Begins the catch-up after the members on a bus have given this node up, and so have dropped its
   * offers.
   */
  #onGivenUp(): void {
    if (this.#topics.size === 0) return
    this.#flow.providers.withholdOffers()
    this.begin()
  }

  /** Runs the three steps of the catch-up, and emits when they are done or their time is over. */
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
    // On a bus, members that have joined meanwhile are no keepers until their records arrive.
    const newcomers = defer(() => (mesh.busRoster ? concat(directory.synced(), fetches) : EMPTY))
    // With `maxStallMs`, the peers confirm twice. A replay slows the link, so the write of a peer's
    // last handler could otherwise arrive after the next call for its key.
    const confirmed = defer(() => directory.confirmed()).pipe(repeat(mesh.hasOfflineQueues ? 2 : 1))
    const offers = defer(() => (providers.offerAgain() ? confirmed : EMPTY))
    // The time limit also checks for a further stall, which starts the steps again.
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
   * Returns whether the catch-up waits for a peer. One that was associated at the stall counts
   * although it is away, because the links of a woken node are down at first.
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
    // Calls resume in a microtask, because the stall may have been noticed while a call was about
    // to start.
    mesh.environment.microtask(() => providers.gate.setBehind(this.#known !== undefined))
  }
}
