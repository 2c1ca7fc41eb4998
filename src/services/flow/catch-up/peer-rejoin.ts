/**
 * Catches up on retained values before serving a peer that returns after a partition.
 *
 * During a partition, each side assigns the other side's `oneOf` keys to interim owners, which
 * write to retained maps. If a key moved back at once, its owner would continue from a stale value,
 * and undo those writes. No node can know which side was cut off, so both follow one rule:
 *
 * **A node shows its service offers to a peer that it had lost only once it has fetched from that
 * peer's side.**
 *
 *     absent ── association ──▶ greeting ── "I was frozen" ─────────────────────────────┐
 *                                  │ "I reach these nodes"                              ▼
 *                                  ▼                                                  served
 *                               fetching ── it and they have answered ──▶ offering ─────┘
 *                                                                       until they confirm
 *
 * The peer sees the offers from `offering` on, and its calls start at `served`. Losing it again
 * leads back to `absent`. A peer that was frozen (stalled) has written nothing, and catches up by
 * itself: see `WakeUp`. It has to wait only if it has already reconnected to nodes that this node
 * has lost.
 *
 * A peer that retains all of this node's subjects has all the writes of its side. Once it has
 * answered, only the services that its side also offers wait for the other nodes, unless one of
 * those nodes or this node is writing: see `serveEarly`.
 *
 * Delaying calls would not be enough. An `open` message carries no key, so a node would have to
 * delay all calls, and on a slow link they would time out although the interim owner could answer
 * them. Also, the first peer to return may be a gateway without the map, whose calls would start
 * before the values had arrived.
 *
 * The catch-up also decides when a peer may *replay* the topic messages that it has kept for this
 * node (see `OfflineQueues`), because a replay would delay the fetch on a slow link.
 */
import { type Observable, Subject, concat, defer, exhaustMap, filter, finalize } from 'rxjs'
import { forkJoin, from, ignoreElements, merge, mergeMap, race, startWith } from 'rxjs'
import { EMPTY, first, last, repeat, take, takeUntil, tap } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association } from '../association/association.ts'
import type { FlowPeer } from '../association/flow-peer.ts'
import type { LostProcess } from '../association/lost-processes.ts'
import type { RetainedContext } from '../retained/retained-context.ts'
import { SubjectTrie, includesPattern } from '../topics/subjects.ts'
import { CATCH_UP_MS, HIDE_MS, LOSS_MS, PAUSE_MS, PING_MS, STRAGGLER_MS } from '../tuning.ts'
import { serveEarly } from './early-calls.ts'
import type { Topic } from './wake-up.ts'

/** Handles lost peers that return: it fetches their retained values before serving their calls. */
export class PeerRejoin {
  readonly #context: RetainedContext
  readonly #topics: ReadonlyMap<string, Topic>
  /** Emits when a condition that `#when` waits for may have become true. */
  readonly #changes = new Subject<void>()
  /**
   * Emits a peer's association (session) whenever a message arrives on it while that peer's calls
   * are being delayed.
   */
  readonly heard = new Subject<Association>()
  readonly #fetchesBegun = new Subject<void>()
  /**
   * The returning peers from which this node has yet to fetch, each with the state saved when it
   * was lost.
   */
  readonly #unfetched = new Map<Association, LostProcess>()
  /** The returning peers from which this node is fetching now. */
  readonly #fetching = new Set<Association>()
  /**
   * Maps each returning peer's new association (session) to the state saved when it was lost, which
   * lists the services it offered then.
   */
  readonly #returns = new WeakMap<Association, LostProcess>()

  constructor(context: RetainedContext, topics: ReadonlyMap<string, Topic>) {
    const { directory, providers, mesh } = context.flow
    this.#context = context
    this.#topics = topics
    // Pause new calls briefly during a fetch, because callers on this node's side of the partition
    // can still reach its services. Run only one pause at a time, so that pauses do not add up.
    const pause = providers.gate.pause.pipe(
      takeUntil(this.#when(() => this.#fetching.size === 0)),
      takeUntil(mesh.clock.after(PAUSE_MS)),
    )
    context.lifetime.add(this.#fetchesBegun.pipe(exhaustMap(() => pause)).subscribe())
    context.lifetime.add(directory.answers.subscribe(this.#changes))
  }

  lost(association: Association): void {
    const { mesh, directory } = this.#context.flow
    const offers =
      this.#unfetched.get(association)?.offers ??
      directory.recordsOf(association, 'offer').map(({ name }) => name)
    mesh.lostProcesses.noteOffers(association, offers)
    if (this.#changes.observed) this.#context.later(() => this.#changes.next())
  }

  opened(association: Association): void {
    const { mesh, directory, providers } = this.#context.flow
    const lostProcess = mesh.lostProcesses.of(association)
    if (lostProcess === undefined || this.#topics.size === 0) return
    // Skip the catch-up if neither node dropped the other from the NATS cluster, because no `oneOf`
    // keys have moved.
    if (mesh.busRoster?.wasApartFrom(association.pid) === false) return
    providers.gate.holdReturning(association)
    this.#unfetched.set(association, lostProcess)
    this.#returns.set(association, lostProcess)
    const steps = concat(
      this.#when(() => directory.isCurrent(association)),
      defer(() => this.#catchUp(association, lostProcess)),
    ).pipe(
      takeUntil(this.#when(() => association.isEnded)),
      finalize(() => {
        directory.showOffers(association)
        this.#welcome(association)
        this.#endFetch(association)
      }),
    )
    this.#context.lifetime.add(steps.subscribe())
  }

  /**
   * Delays the calls of a peer that has gone silent, until it confirms this node's directory
   * records.
   *
   * The peer may have declared this node lost in the meantime. Its old calls would arrive before
   * this node finds that out, and their handlers would write from stale values. The wait has a
   * timeout, since the peer may go silent again.
   */
  changed(pid: Pid): void {
    const { mesh, providers } = this.#context.flow
    const { association, state, wasSilent } = mesh.peers.get(pid) ?? {}
    if (association === undefined || this.#topics.size === 0) return
    if (association.isReturning) return this.#changes.next()
    if (state !== 'away' || !wasSilent) return
    providers.gate.holdReturning(association)
    const limit = this.heard.pipe(
      filter((one) => one === association),
      exhaustMap(() => mesh.clock.after(PING_MS)),
    )
    const steps = concat(
      this.#when(() => !association.carrier.isAway),
      defer(() => this.#confirmedBy((one) => one === pid)),
    ).pipe(
      takeUntil(
        merge(
          limit,
          this.#when(() => association.isEnded),
        ),
      ),
      finalize(() => providers.gate.welcome(association)),
    )
    this.#context.lifetime.add(steps.subscribe())
  }

  #catchUp(association: Association, { wasAlone }: LostProcess): Observable<unknown> {
    const { mesh, directory } = this.#context.flow
    const { reachablePeers: named = [], wasFrozen = false } = association.greeting ?? {}
    // Wait only for the nodes that the peer reports as reachable. Waiting for a dead node would
    // prolong the time in which a key has two owners.
    const reachablePeers = mesh.isOnDemand ? [] : named
    if (wasFrozen) {
      this.#endFetch(association)
      return this.#whenBack(reachablePeers).pipe(takeUntil(this.#limits(association)))
    }
    mesh.lostProcesses.noteCatchUp(this.#unfetched.values())
    // If this node had lost every peer, catch up in the same way as after a stall. With
    // `joinCluster` on NATS, the membership roster triggers that instead.
    if (wasAlone && mesh.busRoster === undefined) this.#context.wakeUp.beginAlone()
    // If the peer does not retain a topic, fetch from the nodes that it reaches and that do retain
    // it. Those nodes may have restarted, in which case their return triggers no fetch of its own.
    const behindGateway = defer(() => [...this.#topics.values()]).pipe(
      filter(({ keepers }) => !keepers.has(association.pid)),
      mergeMap((topic) =>
        topic.fetchAll(
          (pid) => reachablePeers.includes(pid) && mesh.peers.get(pid)?.isAway === false,
        ),
      ),
    )
    const isOfOtherSide = (pid: Pid): boolean =>
      mesh.isOnDemand || pid === association.pid || reachablePeers.includes(pid)
    // Advertise this node's services last. Once the other side has confirmed that, it has stopped
    // writing this node's keys.
    const offering = defer(() => {
      directory.showOffers(association)
      return this.#confirmedBy(isOfOtherSide)
    })
    const answered = new Subject<void>()
    const fetch = this.#fetch(association).pipe(tap({ complete: () => answered.next() }))
    const fetching = concat(
      merge(fetch, this.#whenBack(reachablePeers)),
      behindGateway,
      this.#when(() => this.#fetching.size === 0),
    )
    const early = answered.pipe(
      // Let the peer start replaying its queued messages now if a node from its side is still
      // absent. Its live messages queue behind that replay, and must not wait for the absent node.
      tap(
        () =>
          reachablePeers.some((pid) => mesh.lostProcesses.all.has(pid)) &&
          this.#admitReplay(association),
      ),
      mergeMap(() => this.#serveEarly(association, reachablePeers)),
    )
    return concat(merge(early, fetching.pipe(last())).pipe(take(1)), offering).pipe(
      takeUntil(merge(this.#limits(association), this.#admitReplayOfSplit(association))),
    )
  }

  /**
   * After a split (a partition in which both nodes still reached other peers), lets the replays to
   * and from a peer start before the catch-up has ended. It checks every `PAUSE_MS` whether a
   * returning peer is still answering a fetch, which a replay would delay on a slow link. If none
   * is, the catch-up may be waiting for another node that has stalled. Live messages queue behind
   * the replays, and should not wait for that node. A node that stalls while it is answering a
   * fetch still delays them, for up to `CATCH_UP_MS`. The result never emits.
   */
  #admitReplayOfSplit(association: Association): Observable<never> {
    if (!association.hasResumedSplit) return EMPTY
    const { flow, openFetches } = this.#context
    const isBack = (pid: Pid): boolean => {
      const peer = flow.mesh.peers.get(pid)
      return peer?.association?.isReturning === true && !peer.isAway
    }
    return this.#poll(() => !openFetches.pids.some(isBack)).pipe(
      tap(() => this.#admitReplay(association)),
      ignoreElements(),
    )
  }

  #serveEarly(association: Association, reachablePeers: readonly Pid[]): Observable<never> {
    const stragglers = this.#stragglersAmong(reachablePeers)
    const hasWriter = (): boolean => this.#hasWriter(stragglers)
    if (stragglers.length === 0 || !this.#followsAll(association) || hasWriter()) return EMPTY
    const contested = new Set(
      [association.pid, ...reachablePeers].flatMap((pid) => this.#offersOf(pid)),
    )
    const fetch = defer(() => [...this.#topics.values()]).pipe(
      mergeMap((topic) => topic.fetchAll((pid) => pid === association.pid)),
    )
    return serveEarly(this.#context.flow, association, contested, fetch, hasWriter)
  }

  /**
   * Returns whether this node has ever written a retained message outside a catch-up, or any of
   * `pids` has written one recently.
   */
  #hasWriter(pids: readonly Pid[]): boolean {
    const { lostProcesses, slicer } = this.#context.flow.mesh
    if (lostProcesses.writes > 0) return true
    const sinceMs = slicer.nowMs - LOSS_MS
    return [...this.#topics.values()].some((topic) =>
      topic.entriesOf('>').some(({ pid, bornMs }) => bornMs > sinceMs && pids.includes(pid)),
    )
  }

  /**
   * Returns the nodes among `pids` that were lost, and from which this node has not fetched since.
   */
  #stragglersAmong(pids: readonly Pid[]): readonly Pid[] {
    const { lostProcesses } = this.#context.flow.mesh
    const unfetched = new Set([...this.#unfetched.keys()].map(({ pid }) => pid))
    return pids.filter((pid) => lostProcesses.all.has(pid) || unfetched.has(pid))
  }

  /** Returns the services that a node offers, or had offered when it was lost. */
  #offersOf(pid: Pid): readonly string[] {
    const { mesh, directory } = this.#context.flow
    const association = mesh.peers.get(pid)?.association
    const lostProcess =
      mesh.lostProcesses.all.get(pid) ?? (association && this.#returns.get(association))
    const present = association ? directory.recordsOf(association, 'offer') : []
    return [...(lostProcess?.offers ?? []), ...present.map(({ name }) => name)]
  }

  /** Returns whether a peer retains every subject that this node retains. */
  #followsAll(association: Association): boolean {
    const listeners = this.#context.flow.directory.recordsOf(association, 'listener')
    return [...this.#topics].every(([topic, { keepers, patterns }]) => {
      if (!keepers.has(association.pid)) return false
      const theirs = new SubjectTrie<string>()
      for (const { name, key } of listeners)
        if (name === topic) theirs.count(key as string, key as string, 1)
      return patterns.every((own) => theirs.match(own).some((one) => includesPattern(one, own)))
    })
  }

  /**
   * Completes once the reachable peers have confirmed this node's directory records, which proves
   * that their earlier writes have arrived. A peer that is not returning, and that `isAsked` does
   * not select, gets only `PAUSE_MS` to confirm, because it may be stalled.
   */
  #confirmedBy(isAsked: (pid: Pid) => boolean): Observable<unknown> {
    const { mesh, directory } = this.#context.flow
    const byAll = directory.confirmed()
    const { version } = directory
    const isAwaited = ({ pid, isReachable, association }: FlowPeer): boolean =>
      isReachable &&
      (isAsked(pid) || association?.isReturning === true) &&
      !directory.hasConfirmed(association, version)
    const byAsked = this.#when(() => ![...mesh.peers.values()].some(isAwaited))
    return race(byAll, forkJoin([byAsked, mesh.clock.after(PAUSE_MS)]))
  }

  /**
   * Completes once this node has fetched from the nodes on the other side of the partition, except
   * any that stay absent.
   */
  #whenBack(reachablePeers: readonly Pid[]): Observable<unknown> {
    const { pid: own, lostProcesses, clock, environment } = this.#context.flow.mesh
    const absent = (): Pid[] => reachablePeers.filter((pid) => lostProcesses.all.has(pid))
    const warn = (): void =>
      environment.warn?.(
        `after an outage, node ${own} has not reached all nodes of the other side within ` +
          `${STRAGGLER_MS} ms (${absent().join(', ')}): it may overwrite their retained values`,
      )
    return concat(
      race(
        this.#when(() => absent().length === 0),
        clock.after(STRAGGLER_MS).pipe(tap(warn)),
      ),
      this.#when(
        () => ![...this.#unfetched.keys()].some(({ pid }) => reachablePeers.includes(pid)),
      ),
    )
  }

  #fetch(association: Association): Observable<never> {
    const { isOnDemand } = this.#context.flow.mesh
    this.#fetching.add(association)
    this.#fetchesBegun.next()
    // On NATS, fetch from every node that retains the topic, because a node without a session to
    // this one triggers no fetch of its own.
    return from([...this.#topics.values()]).pipe(
      mergeMap((topic) => topic.fetchAll((pid) => isOnDemand || pid === association.pid)),
      finalize(() => this.#endFetch(association)),
    )
  }

  #welcome(association: Association): void {
    this.#context.flow.providers.gate.welcome(association)
    this.#admitReplay(association)
  }

  /**
   * Lets a peer start the replay that it was asked to delay. After a split, this first waits for an
   * open fetch from a closing peer. Such a peer has stopped retaining its topics, so the catch-up
   * does not wait for it, but its answer may be the only copy of its writes.
   */
  #admitReplay(association: Association): void {
    const { flow, openFetches, lifetime } = this.#context
    const { pid, hasResumedSplit } = association
    const admit = (): void => flow.offlineQueues?.replays.admit(association)
    const isHandingOver = (): boolean =>
      openFetches.pids.includes(pid) &&
      ![...this.#topics.values()].some(({ keepers }) => keepers.has(pid))
    if (hasResumedSplit && isHandingOver())
      lifetime.add(this.#poll(() => !isHandingOver()).subscribe(admit))
    else admit()
  }

  #endFetch(association: Association): void {
    this.#fetching.delete(association)
    if (this.#unfetched.delete(association)) this.#changes.next()
  }

  /**
   * Applies the timeouts for catching up with a returning peer. After `CATCH_UP_MS`, the peer may
   * call the services that its own side does not provide. After `HIDE_MS`, the result emits, which
   * ends the catch-up.
   */
  #limits(association: Association): Observable<unknown> {
    const { mesh, directory } = this.#context.flow
    const offerUniqueServices = (): void => {
      const contested = new Set([...this.#unfetched.values()].flatMap(({ offers = [] }) => offers))
      directory.showOffers(association, contested)
      this.#welcome(association)
    }
    const warn = (): void =>
      mesh.environment.warn?.(
        `node ${mesh.pid} has not caught up on its retained topics within ${HIDE_MS} ms of the ` +
          `return of node ${association.pid}: it serves that node again, and may overwrite newer values`,
      )
    return merge(
      mesh.clock.after(CATCH_UP_MS).pipe(tap(offerUniqueServices), ignoreElements()),
      mesh.clock.after(HIDE_MS).pipe(tap(warn)),
    )
  }

  /** Checks a condition every `PAUSE_MS`, and emits once when it holds. */
  #poll(holds: () => boolean): Observable<unknown> {
    return this.#context.flow.mesh.clock.after(PAUSE_MS).pipe(repeat(), first(holds))
  }

  #when(holds: () => boolean): Observable<unknown> {
    return this.#changes.pipe(startWith(undefined), filter(holds), take(1))
  }
}
