/** Fetches for the feeds of one topic, a few at a time. */
import {
  EMPTY,
  type Observable,
  Subscription,
  catchError,
  defer,
  from,
  mergeMap,
  tap,
  timeout,
  timer,
} from 'rxjs'
import { messageOf } from '../../../common/base/thrown-text.ts'
import { isClusterError } from '../../../common/model/cluster-error.ts'
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Mesh } from '../association/mesh.ts'
import { tryDecode } from '../association/packet.ts'
import { type Entry, compareEntries, entryOf } from './entry.ts'
import type { Feed, FeedHost } from './feed.ts'
import { type Fetched, type Question, sumsOf } from './fetch.ts'
import { History } from './history.ts'

const ROUNDS_MAX = 32
/** A node that sends nothing for this long is asked again later, and no longer holds up listeners. */
const SILENCE_MS = 5_000
const RETRY_MS = 1_000
const RETRY_MS_MAX = 16_000

/** What rounds need of their topic. */
export interface RoundsHost extends FeedHost {
  readonly name: string
  fetch(pid: Pid, question: Question): Observable<Fetched>
  /** Advances the clock to a stamp that was received. */
  witness(stamp: number): void
  /** A feed has caught up with entries that other nodes may lack, too. */
  onCaughtUp(): void
}

/** Each feed has at most one round, which asks all the nodes that it wants. */
export class Rounds {
  readonly #host: RoundsHost
  readonly #mesh: Mesh
  /** The feeds that may fetch, each with its running round or its next attempt. */
  readonly #feeds = new Map<Feed, { life: Subscription; isRunning: boolean; retryMs: number }>()
  /** Listeners wait for a first round, so it has precedence. */
  readonly #first = new Set<Feed>()
  readonly #further = new Set<Feed>()
  #running = 0
  #isScheduled = false
  #hasWarned = false

  constructor(host: RoundsHost, mesh: Mesh) {
    this.#host = host
    this.#mesh = mesh
  }

  /** Lets a feed fetch, until its life ends. */
  add(feed: Feed, life: Subscription): void {
    this.#feeds.set(feed, { life, isRunning: false, retryMs: RETRY_MS })
    life.add(() => this.#feeds.delete(feed))
    this.schedule(feed)
  }

  schedule(feed: Feed): void {
    if (this.#feeds.get(feed)?.isRunning !== false) return
    ;(feed.isLoading ? this.#first : this.#further).add(feed)
    this.#wake()
  }

  #wake(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#mesh.environment.microtask(this.#startSome)
  }

  readonly #startSome = (): void => {
    const { pace } = this.#mesh
    for (const queue of [this.#first, this.#further]) {
      for (const feed of queue) {
        if (this.#running >= ROUNDS_MAX) break
        if (!pace.spend()) return pace.defer(this.#startSome)
        queue.delete(feed)
        if (feed.needsRound) this.#start(feed)
      }
    }
    this.#isScheduled = false
  }

  #start(feed: Feed): void {
    const [host, state] = [this.#host, this.#feeds.get(feed)]
    if (state === undefined) return
    const { scheduler } = this.#mesh.environment
    const pids = new Set(feed.isLoading ? [...host.keepers.keys(), ...feed.wanted] : feed.wanted)
    pids.delete(host.self.pid)
    feed.wanted.clear()
    const own = host.entriesOf(feed.pattern)
    const question = [host.name, feed.pattern, pids.size === 0 ? [] : sumsOf(own)] as const
    const found = new History(host.retention)
    const [clocks, failed] = [new Map<Incarnation, number>(), new Set<Pid>()]
    const ask = (pid: Pid): Observable<unknown> => {
      let head: Fetched | undefined
      return defer(() => host.fetch(pid, question)).pipe(
        timeout({ each: SILENCE_MS, scheduler }),
        tap({
          next: (value) => (head === undefined ? (head = value) : this.#keep(pid, value, found)),
          complete: () => head && clocks.set(head[1], head[2]),
        }),
        catchError((error: unknown) => {
          failed.add(pid)
          this.#warnOf(pid, error)
          return EMPTY
        }),
      )
    }
    const finish = (): void => {
      // The entries from the start too: their buckets were not sent, and may be evicted by now.
      for (const entry of [...own, ...host.entriesOf(feed.pattern)]) found.add(entry)
      const { nowMs } = this.#mesh.pace
      const entries = [...found.subjects()].flatMap((subject) => found.of(subject, nowMs))
      entries.sort(compareEntries)
      host.witness(entries.at(-1)?.stamp ?? 0)
      if (feed.finish({ entries, clocks, asked: pids, failed })) host.onCaughtUp()
      state.retryMs = failed.size === 0 ? RETRY_MS : Math.min(2 * state.retryMs, RETRY_MS_MAX)
      const retry = (): void => {
        for (const pid of failed) if (host.keepers.has(pid)) feed.want(pid)
      }
      if (failed.size > 0) state.life.add(timer(state.retryMs / 2, scheduler).subscribe(retry))
    }
    state.isRunning = true
    this.#running++
    const round = from(pids).pipe(mergeMap(ask)).subscribe({ complete: finish })
    state.life.add(round)
    round.add(() => {
      state.isRunning = false
      this.#running--
      if (feed.needsRound) this.schedule(feed)
      if (this.#first.size + this.#further.size > 0) this.#wake()
    })
  }

  #keep(from: Pid, [pid, incarnation, ageMs, memory]: Fetched, found: History): void {
    const { codec, pace } = this.#mesh
    const cell = memory && { memory, start: 0, end: memory.length }
    const fields = tryDecode(codec, cell, false)
    const entry: Entry | undefined =
      cell && Array.isArray(fields)
        ? entryOf({ pid, incarnation }, fields, cell, pace.nowMs - ageMs)
        : undefined
    if (entry !== undefined && entry.stamp > 0) found.add(entry)
    else this.#mesh.listen().badMessage(from, 'a retained message is malformed')
  }

  /** A node that is away or busy needs no warning, since presence and `missed` show that. */
  #warnOf(pid: Pid, error: unknown): void {
    const isLasting = isClusterError(error, 'REMOTE_ERROR', 'REPLY_INVALID', 'NOT_DELIVERED')
    if (!isLasting || this.#hasWarned) return
    this.#hasWarned = true
    this.#mesh.environment.warn?.(
      `the retained messages of topic "${this.#host.name}" cannot be fetched from node ${pid}: ` +
        messageOf(error),
    )
  }
}
