/**
 * While two nodes are apart, each side gives the other's keys to interim owners, which write them
 * in retained maps. If a key returned at once, its owner would go on from its old value, and undo
 * those writes. No node can tell which side was cut off, so both follow one rule:
 *
 * **A node shows its offers to a peer that it had lost only once it has fetched from that peer's
 * side.**
 *
 *     absent ── association ──▶ greeting ── "I was frozen" ─────────────────────────────┐
 *                                  │ "I reach these nodes"                              ▼
 *                                  ▼                                                  served
 *                               fetching ── it and they have answered ──▶ offering ─────┘
 *                                                                       until they confirm
 *
 * The peer sees the offers from `offering` on, and its calls start at `served`. A further loss
 * leads back to `absent`. A peer that was frozen has written nothing, and catches up by itself: see
 * `WakeUp`. It waits only if it has already joined nodes that this one has lost.
 *
 * A peer that follows all subjects of this node has the writes of its side. Once it has answered,
 * only the services that are also offered on that side wait for the other nodes, unless one of
 * those or this node writes: see `serveEarly`.
 *
 * Holding calls is not enough. `open` carries no key, so a node would have to hold all calls, and
 * on a slow link they would time out although the interim owner could answer them. And the first
 * peer to return may be a gateway without the map, whose calls would start before the values have
 * come.
 */
import { type Observable, Subject, concat, defer, exhaustMap, filter, finalize } from 'rxjs'
import { forkJoin, from, ignoreElements, merge, mergeMap, race, startWith } from 'rxjs'
import { EMPTY, last, take, takeUntil, tap } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Association } from '../association/association.ts'
import type { FlowPeer } from '../association/flow-peer.ts'
import type { LostProcess } from '../association/lost-processes.ts'
import type { RetainedContext } from '../retained/retained-context.ts'
import { SubjectTrie, includesPattern } from '../topics/subjects.ts'
import { CATCH_UP_MS, HIDE_MS, LOSS_MS, PAUSE_MS, PING_MS, STRAGGLER_MS } from '../tuning.ts'
import { serveEarly } from './early-calls.ts'
import type { Topic } from './wake-up.ts'

/**
 * Takes back the peers that a node had lost: it fetches their retained values before it serves
 * them.
 */
export class PeerRejoin {
  readonly #context: RetainedContext
  readonly #topics: ReadonlyMap<string, Topic>
  /** Emits when a condition of `#when` may have come true. */
  readonly #changes = new Subject<void>()
  /** Emits an association whenever a message arrives on it while its calls are held. */
  readonly heard = new Subject<Association>()
  readonly #fetchesBegun = new Subject<void>()
  /**
   * The returning peers from which this node has yet to fetch, with what is known of their loss.
   */
  readonly #unfetched = new Map<Association, LostProcess>()
  /** The returning peers from which this node is fetching now. */
  readonly #fetching = new Set<Association>()
  /** By association, the lost process that has returned with it. That lists its former offers. */
  readonly #returns = new WeakMap<Association, LostProcess>()

  constructor(context: RetainedContext, topics: ReadonlyMap<string, Topic>) {
    const { directory, providers, mesh } = context.flow
    this.#context = context
    this.#topics = topics
    // Calls pause briefly during a fetch, because callers on this node's side still see its offers.
    // Only one pause runs at a time, so that pauses do not add up.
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
    // A member on a bus that was never given up needs no rejoin, because its keys have not moved.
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
   * Holds the calls of a peer that has fallen silent, until it confirms this node's records. The
   * peer may have given this node up meanwhile. Its old calls would arrive before this node learns
   * of that, and their handlers would write from old values. The wait has a time limit, since the
   * peer may fall silent again.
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
    const { mesh, directory, offlineQueues } = this.#context.flow
    const { reachablePeers: named = [], wasFrozen = false } = association.greeting ?? {}
    // This node waits only for the nodes that the peer says it reaches. Waiting for a dead one
    // would prolong the time in which a key has two owners.
    const reachablePeers = mesh.isOnDemand ? [] : named
    if (wasFrozen) {
      this.#endFetch(association)
      return this.#whenBack(reachablePeers).pipe(takeUntil(this.#limits(association)))
    }
    mesh.lostProcesses.noteCatchUp(this.#unfetched.values())
    // A node that had lost every peer catches up as after a stall. For a member on a bus, the
    // roster starts that instead.
    if (wasAlone && mesh.busRoster === undefined) this.#context.wakeUp.beginAlone()
    // A peer that is no keeper has no values, so this node fetches from the keepers which that peer
    // reaches. They may have restarted, and then have no rejoin of their own.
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
    // The offers are shown last. Once the other side has confirmed them, it has stopped writing
    // this node's keys.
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
      // The peer may now send the replay of its offline queue, if a node of its side is still
      // absent. Its live messages queue behind that replay, and must not wait for that node.
      tap(
        () =>
          reachablePeers.some((pid) => mesh.lostProcesses.all.has(pid)) &&
          offlineQueues?.replays.admit(association),
      ),
      mergeMap(() => this.#serveEarly(association, reachablePeers)),
    )
    return concat(merge(early, fetching.pipe(last())).pipe(take(1)), offering).pipe(
      takeUntil(this.#limits(association)),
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
   * Returns whether this node has ever written a retained message, or any of `pids` has done so
   * lately.
   */
  #hasWriter(pids: readonly Pid[]): boolean {
    const { lostProcesses, slicer } = this.#context.flow.mesh
    if (lostProcesses.writes > 0) return true
    const sinceMs = slicer.nowMs - LOSS_MS
    return [...this.#topics.values()].some((topic) =>
      topic.entriesOf('>').some(({ pid, bornMs }) => bornMs > sinceMs && pids.includes(pid)),
    )
  }

  /** Returns those of `pids` that were lost, and from which this node has not fetched since. */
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

  /** Returns whether a peer keeps every subject that this node follows. */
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
   * Completes once the reachable peers have confirmed this node's records, and so their earlier
   * writes have arrived. A peer that is neither asked nor returning gets only `PAUSE_MS`, because
   * it may be frozen.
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
   * Completes once this node has fetched from the nodes of the other side, except those that stay
   * absent.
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
    // On a bus, all keepers are asked, because one without an association has no rejoin of its
    // own.
    return from([...this.#topics.values()]).pipe(
      mergeMap((topic) => topic.fetchAll((pid) => isOnDemand || pid === association.pid)),
      finalize(() => this.#endFetch(association)),
    )
  }

  #welcome(association: Association): void {
    this.#context.flow.providers.gate.welcome(association)
    this.#context.flow.offlineQueues?.replays.admit(association)
  }

  #endFetch(association: Association): void {
    this.#fetching.delete(association)
    if (this.#unfetched.delete(association)) this.#changes.next()
  }

  /**
   * The time limits of a rejoin. After `CATCH_UP_MS`, the peer gets the services that its side
   * lacks. After `HIDE_MS`, the result emits, which ends the rejoin.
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

  #when(holds: () => boolean): Observable<unknown> {
    return this.#changes.pipe(startWith(undefined), filter(holds), take(1))
  }
}
