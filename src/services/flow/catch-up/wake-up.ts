/**
 * After a long stall, or an outage in which it had lost every peer, the keys of a node may have had
 * other owners. A handler that read its maps now would overwrite what those have written. So the node
 * starts no call until these steps are done:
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

/** See `RetainedTopic`. */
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

  constructor(flow: Flow, topics: ReadonlyMap<string, Topic>, life: Subscription) {
    this.#flow = flow
    this.#topics = topics
    life.add(this.#stalls.pipe(switchMap(() => this.#catchUp())).subscribe(() => this.#end()))
    life.add(flow.mesh.busRoster?.returns.subscribe(() => this.#onGivenUp()))
  }

  /** The peers that step 1 waits for. */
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
    providers.setBehind(true)
    this.#stalls.next()
  }

  lost(association: Association, { reason, isByPeer }: Loss): void {
    const { directory, providers, mesh } = this.#flow
    // Members on a bus often replace a new association after an outage, which says nothing of a stall.
    const isNewOnBus = mesh.busRoster !== undefined && !directory.hasConfirmed(association, 0)
    // A short stall is enough if the links take long to return.
    if (!this.#known && isByPeer && !isNewOnBus && directory.isInDoubt(association))
      this.begin([association])
    if (reason === 'closed') this.#known?.delete(association.pid)
    else if (this.#known?.has(association.pid)) providers.withholdOffers()
  }

  /** No peer depends on a node that had lost them all, so it can afford the steps for its own calls. */
  beginAlone(): void {
    if (this.#known !== undefined) return
    this.#flow.providers.withholdOffers()
    this.begin()
  }

  /** The members on a bus have dropped the offers of this node, even if its associations stand. */
  #onGivenUp(): void {
    if (this.#topics.size === 0) return
    this.#flow.providers.withholdOffers()
    this.begin()
  }

  /** Emits when the steps are done, or their time is over. */
  #catchUp(): Observable<unknown> {
    const { mesh, directory, providers } = this.#flow
    const reunion = merge(this.changes, directory.answers).pipe(
      startWith(undefined),
      tap(() => this.#await([...mesh.peers.keys()].filter((pid) => this.#owesAnswer(pid)))),
      takeWhile(() => this.#awaited.length > 0),
    )
    const fetches = defer(() => from([...this.#topics.values()])).pipe(
      mergeMap((topic) => topic.fetchAll((pid) => mesh.isOnDemand || this.#counts(pid))),
    )
    // On a bus, members that have joined meanwhile are no keepers until their records arrive.
    const newcomers = defer(() => (mesh.busRoster ? concat(directory.synced(), fetches) : EMPTY))
    // Beside a replay, the write of a call that crossed the offers is slower than the caller's next call.
    const confirmed = defer(() => directory.confirmed()).pipe(repeat(mesh.keepsDebts ? 2 : 1))
    const offers = defer(() => (providers.offerAgain() ? confirmed : EMPTY))
    // A further stall starts the steps again. This timer notices it, unless a message came first.
    const limit = timer(CATCH_UP_MS, mesh.environment.scheduler).pipe(tap(() => mesh.noticeStall()))
    const steps = concat(reunion, fetches, newcomers, offers).pipe(ignoreElements(), endWith(true))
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

  /** The links of a woken node are down at first, so a known peer counts although it is away. */
  #counts(pid: Pid): boolean {
    const peer = this.#flow.mesh.peers.get(pid)
    if (peer === undefined) return false
    return peer.isReachable || (peer.state === 'away' && this.#known?.has(pid) === true)
  }

  #owesAnswer(pid: Pid): boolean {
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
    // Later, because the stall may have been noticed while a call was about to start.
    mesh.environment.microtask(() => providers.setBehind(this.#known !== undefined))
  }
}
