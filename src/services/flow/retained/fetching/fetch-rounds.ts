/**
 * Decides when the feeds of one topic fetch, and runs their fetch rounds (anti-entropy).
 *
 * One lost publisher interrupts all feeds at once, and a node may have thousands. A fetch for each
 * would flood the keepers. So the feeds that want the same nodes share a fetch round, which asks
 * each of those nodes once for all their patterns.
 */
import { Subject, Subscription, from, mergeMap, timer } from 'rxjs'
import { messageOf } from '../../../../common/base/thrown-text.ts'
import { isClusterError } from '../../../../common/model/cluster-error.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Mesh } from '../../association/mesh.ts'
import type { Feed, FeedHost } from '../feeds/feed.ts'
import type { FetchRoundState } from '../feeds/fetch-targets.ts'
import type { Entry, Origin } from '../history/entry.ts'
import { History } from '../history/history.ts'
import type { Losses } from '../history/losses.ts'
import { Exchange, type ExchangeHost } from './exchange.ts'
import { type Fetched, entriesOfAll } from './fetch.ts'
import { fetchOneCopy, outcomeOf } from './one-copy.ts'
import type { Rechecks } from './rechecks.ts'

/**
 * The most fetch rounds that run at a time. It bounds their memory, since each may hold
 * `retainBytes` of answers.
 */
const FETCH_ROUNDS_MAX = 32
const RETRY_MS = 1_000
const RETRY_MS_MAX = 8_000

/** What fetch rounds need of their topic. */
export interface FetchRoundsHost extends FeedHost, ExchangeHost {
  readonly losses: Pick<Losses, 'evicted'>
  /** Returns the feeds that match all subjects of a pattern, including the pattern's own. */
  feedsCovering(pattern: string): readonly Feed[]
  readonly rechecks?: Pick<Rechecks, 'hiddenSince'>
  /**
   * Returns the oldest stamp among a node's messages in the backlog here. It is slow, since it
   * scans them.
   */
  waitingSince?(pid: Pid): number | undefined
  /** Advances this node's logical clock to a stamp that it has received. */
  witness(stamp: number): void
  /**
   * Called after a feed's fetch round.
   *
   * @param mustAnnounce whether it has got entries that other nodes
   * may lack
   */
  onFinished(feed: Feed, mustAnnounce: boolean): void
}

/** A feed, with the state of its fetch rounds. */
interface Participant {
  readonly feed: Feed
  readonly lifetime: Subscription
  isInFetchRound: boolean
  retryMs: number
  /**
   * By keeper, the head of its answer in the feed's last fetch round, which has the keeper's
   * version.
   */
  heads: ReadonlyMap<Pid, Fetched>
}

/** The fetch rounds of one topic. Each feed is in at most one of them at a time. */
export class FetchRounds {
  /**
   * Emits when a fetch round has ended. It emits once for all its feeds, because each subscriber
   * looks at all feeds.
   */
  readonly finished = new Subject<void>()
  readonly #host: FetchRoundsHost
  readonly #mesh: Mesh
  readonly #participants = new Map<Feed, Participant>()
  readonly #due = new Set<Participant>()
  #running = 0
  #isScheduled = false
  #hasWarned = false

  constructor(host: FetchRoundsHost, mesh: Mesh) {
    this.#host = host
    this.#mesh = mesh
  }

  /** Lets a feed take part in fetch rounds, until `lifetime` is unsubscribed. */
  add(feed: Feed, lifetime: Subscription): void {
    const participant = {
      feed,
      lifetime,
      isInFetchRound: false,
      retryMs: RETRY_MS,
      heads: new Map(),
    }
    this.#participants.set(feed, participant)
    lifetime.add(() => this.#participants.delete(feed) && this.#due.delete(participant))
    this.schedule(feed)
  }

  schedule(feed: Feed): void {
    const participant = this.#participants.get(feed)
    if (participant === undefined || participant.isInFetchRound || !feed.needsFetchRound) return
    this.#due.add(participant)
    this.#wake()
  }

  /**
   * Returns whether a feed's last fetch round has already fetched the version that a keeper
   * announces.
   */
  hasFetched(feed: Feed, pid: Pid, version: number): boolean {
    const [, incarnation, , , fetched = -1] = this.#participants.get(feed)?.heads.get(pid) ?? []
    return incarnation === this.#host.keepers.get(pid) && fetched >= version
  }

  stateOf(feed: Feed): FetchRoundState {
    const participant = this.#participants.get(feed)
    if (participant?.isInFetchRound === true) return 'running'
    return participant !== undefined && this.#due.has(participant) ? 'due' : 'none'
  }

  #wake(): void {
    if (this.#isScheduled || this.#due.size === 0 || this.#running >= FETCH_ROUNDS_MAX) return
    this.#isScheduled = true
    this.#mesh.environment.microtask(this.#startNext)
  }

  readonly #startNext = (): void => {
    const { slicer } = this.#mesh
    if (!slicer.spend()) return slicer.defer(this.#startNext)
    this.#isScheduled = false
    const due = [...this.#due]
    // A feed that is loading goes first, because its listeners get nothing until its fetch round
    // has ended.
    const first = due.find(({ feed }) => feed.state === 'loading') ?? due[0]
    if (first === undefined) return
    const pids = pidsToAsk(first)
    this.#start(
      due.filter((participant) => `${pidsToAsk(participant)}` === `${pids}`),
      new Set(pids),
    )
    this.#wake()
  }

  #start(participants: readonly Participant[], asked: ReadonlySet<Pid>): void {
    const host = this.#host
    this.#running++
    for (const participant of participants) {
      this.#due.delete(participant)
      participant.isInFetchRound = true
      participant.feed.targets.begin(asked)
    }
    const patterns = this.#widestPatterns(participants)
    const found = new History(host.retention, {
      evicted: (entry, isTooLarge) =>
        host.history.has(entry.subject) || host.losses.evicted(entry, isTooLarge),
    })
    const exchanges: Exchange[] = []
    const exchangeOf = (side: ExchangeHost): Exchange => {
      exchanges.push(new Exchange(side, this.#mesh, patterns, (entry) => found.add(entry)))
      return exchanges.at(-1) as Exchange
    }
    const merged = (): History =>
      this.#merge(patterns, found, new Set(exchanges.flatMap(({ described }) => [...described])))
    const renew = (): Exchange => {
      // The new checksums include the buffered live entries, or the other keepers would send those
      // again.
      for (const { feed } of participants)
        for (const entry of feed.bufferedEntries) found.add(entry)
      const known = merged()
      return exchangeOf({
        name: host.name,
        entriesOf: (pattern) => known.of(pattern, this.#mesh.slicer.nowMs),
        fetch: (pid, request) => host.fetch(pid, request),
      })
    }
    const exchange = exchangeOf(host)
    const isNew =
      host.history.size === 0 || participants.some(({ feed }) => feed.state === 'loading')
    const outcomes =
      isNew && asked.size > 1
        ? fetchOneCopy(asked, exchange, renew, this.#mesh.environment.scheduler)
        : from(asked).pipe(mergeMap((pid) => outcomeOf(exchange, pid)))
    const heads = new Map<Pid, Fetched>()
    const fetchRound = outcomes.subscribe({
      next: (one) =>
        'head' in one ? heads.set(one.pid, one.head) : this.#warnOf(one.pid, one.error),
      complete: () => this.#finish(participants, merged(), asked, heads),
    })
    endWithLast(participants, fetchRound)
    fetchRound.add(() => {
      this.#running--
      for (const participant of participants) {
        participant.isInFetchRound = false
        this.schedule(participant.feed)
      }
      this.#wake()
    })
  }

  /** Returns the patterns of a fetch round, without those that another of them covers. */
  #widestPatterns(participants: readonly Participant[]): string[] {
    const feeds = new Set(participants.map(({ feed }) => feed))
    const isCovered = (feed: Feed): boolean =>
      this.#host.feedsCovering(feed.pattern).some((other) => other !== feed && feeds.has(other))
    return [...feeds].filter((feed) => !isCovered(feed)).map(({ pattern }) => pattern)
  }

  /**
   * Returns a history of the fetched entries and this node's own. It includes those that the
   * checksums have covered and that were evicted since, because the answers omit them.
   */
  #merge(patterns: readonly string[], found: History, described: ReadonlySet<Entry>): History {
    const { history, retention } = this.#host
    const own = entriesOfAll(this.#host, patterns)
    const isUnchanged = own.length === described.size && own.every((entry) => described.has(entry))
    if (found.size === 0 && (isUnchanged || described.size === 0)) return history
    const merged = new History({ ...retention, bytes: Infinity })
    for (const entry of [...described, ...own, ...found.of('>', this.#mesh.slicer.nowMs)])
      merged.add(entry)
    return merged
  }

  #finish(
    participants: readonly Participant[],
    merged: History,
    asked: ReadonlySet<Pid>,
    heads: Participant['heads'],
  ): void {
    const { nowMs } = this.#mesh.slicer
    const clocks = new Map(
      [...heads.values()].map(([, incarnation, clock]) => [incarnation, clock]),
    )
    const failed = new Set([...asked].filter((pid) => !heads.has(pid)))
    // This caches `waitingSince` by pid, because many short-lived publishers may have had the same
    // pid.
    const waiting = new Map<Pid, number>()
    const liveFrom = (origin: Origin): number => {
      const { pid, incarnation } = origin
      const hidden = asked.has(pid) ? undefined : this.#host.rechecks?.hiddenSince(origin)
      const queued = (clocks.has(incarnation) && heads.get(pid)?.[6]) || Infinity
      const stamp = waiting.get(pid) ?? this.#host.waitingSince?.(pid) ?? Infinity
      waiting.set(pid, stamp)
      return Math.min(stamp, queued, hidden ?? Infinity)
    }
    for (const participant of participants) {
      const { feed, lifetime } = participant
      if (lifetime.closed) continue
      const entries = merged.of(feed.pattern, nowMs)
      participant.heads = heads
      if (failed.size === 0) participant.retryMs = RETRY_MS
      this.#host.witness(entries.at(-1)?.stamp ?? 0)
      this.#host.onFinished(feed, feed.finish({ entries, clocks, asked, failed, liveFrom }))
    }
    this.finished.next()
    if (failed.size > 0) this.#retryLater(participants, failed)
  }

  #retryLater(participants: readonly Participant[], failed: ReadonlySet<Pid>): void {
    const delayMs = participants.reduce((least, { retryMs }) => Math.min(least, retryMs), Infinity)
    for (const participant of participants)
      participant.retryMs = Math.min(2 * delayMs, RETRY_MS_MAX)
    const retry = (): void => {
      for (const pid of failed)
        if (this.#host.keepers.has(pid)) for (const { feed } of participants) feed.targets.want(pid)
    }
    endWithLast(participants, timer(delayMs, this.#mesh.environment.scheduler).subscribe(retry))
  }

  /**
   * Warns once of a fetch that will keep failing. A node that is only away or busy needs no
   * warning, since presence and `missed` show that.
   */
  #warnOf(pid: Pid, error: unknown): void {
    const isLasting = isClusterError(error, 'REMOTE_ERROR', 'REPLY_INVALID', 'NOT_DELIVERED')
    if (!isLasting || this.#hasWarned || !this.#host.keepers.has(pid)) return
    // A member that has just left a bus gets no warning. It is still listed as a keeper for a
    // moment.
    if (this.#mesh.busRoster !== undefined && !this.#mesh.listen().isPeer(pid)) return
    this.#hasWarned = true
    this.#mesh.environment.warn?.(
      `the retained messages of topic "${this.#host.name}" cannot be fetched from node ${pid}: ` +
        messageOf(error),
    )
  }
}

function pidsToAsk({ feed }: Participant): Pid[] {
  return feed.targets.toAsk(feed.state === 'loading')
}

/** Ends shared work, such as a fetch round, once all of its feeds have ended. */
function endWithLast(participants: readonly Participant[], work: Subscription): void {
  let left = participants.length
  const onEnded = (): void => void (--left === 0 && work.unsubscribe())
  for (const { lifetime } of participants) lifetime.add(onEnded)
  work.add(() => participants.forEach(({ lifetime }) => lifetime.remove(onEnded)))
}
