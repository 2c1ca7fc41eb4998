/**
 * Named event counters (tallies) of a node, from which its metrics and its list of problems are
 * built.
 */
import { Subject } from 'rxjs'
import { remember } from '../../base/remember.ts'
import type { NodeEvent } from '../../model/node-event.ts'
import type { Pid } from '../../model/pid.ts'
import { JobSubscribers } from './job-subscribers.ts'
import { textProperty } from '../../base/thrown-text.ts'

/**
 * The types of counters. Each type has one counter per `name`, and the comments below say what that
 * name is.
 */
export type TallyType =
  /** Has one counter per type of `NodeEvent`. */
  | 'event'
  /** These types have one counter per peer, whose `name` is the peer's pid. */
  | 'peer-restarted'
  | 'link-lost'
  /** These types have one counter per topic. */
  | 'published'
  | 'heard'
  | 'missed'
  | 'evicted'
  /** These two types have one gauge per topic. Unlike a counter, a gauge can also decrease. */
  | 'retained-bytes'
  | 'retained-subjects'
  /**
   * Has one counter per owner of a schema: `topic orders`, `presence users`, `store stock` or
   * `mailbox inbox`.
   */
  | 'rejected'
  /**
   * Has one counter per kind of stream. Examples of `name` are `outbox`, `replyWith` and
   * `handle price`.
   */
  | 'stream-failed'
  /**
   * These types have one counter per job of `singleton` or `onOneNode`. All jobs of `withLock`
   * share the name `withLock`. For `whileLeader`, only `job-failed` is counted, per Raft group.
   */
  | 'job-started'
  | 'job-ended'
  | 'job-failed'
  /** These types have one counter per Raft group. */
  | 'leader-changed'
  | 'election'
  | 'message-ignored'
  | 'snapshot-failed'
  | 'state-mismatch'
  | 'state-repaired'
  | 'lock-lost'
  | 'lease-lost'
  | 'member-missed'
  | 'group-replaced'

/**
 * Occurrences less than this far apart are grouped into one episode (a burst of the same event).
 */
export const EPISODE_GAP_MS = 120_000
/** The longest delay with which Kubernetes restarts a crashed container (CrashLoopBackOff). */
const BACK_OFF_MS_MAX = 300_000
/**
 * Limits on the number and length of counter names, which may be built from user data. Names beyond
 * the limits are counted as `_OTHER`.
 */
const NAMES_MAX = 256
const NAME_LENGTH_MAX = 512

/** A counter as plain data. Times are given as ages, because the clocks of machines differ. */
export interface TallyReport {
  readonly type: TallyType
  readonly name: string
  readonly total: number
  /**
   * The current burst of occurrences, if any: their number, and the ages of the first and the last.
   */
  readonly episode?: readonly [count: number, firstAgeMs: number, lastAgeMs: number] | undefined
}

/** One counter. A hot path increments `total` itself, which reads no clock and starts no episode. */
export class Tally {
  total = 0
  count = 0
  firstMs = -Infinity
  lastMs = -Infinity
  /** When the current episode (burst of occurrences) ends, unless another occurrence extends it. */
  endMs = -Infinity
}

/** The tallies of one node. */
export class Tallies {
  readonly nowMs: () => number
  /** Emits each occurrence that `add` counts. */
  readonly added = new Subject<{ readonly type: TallyType; readonly name: string }>()
  /**
   * The error codes that `expectErrors` has declared. A job or stream that ends with such a code is
   * not counted as failed.
   */
  readonly expected = new Set<string>()
  readonly jobs = new JobSubscribers()
  /**
   * The last known incarnation of each peer, kept until the peer closes gracefully. It is needed to
   * detect restarts, because the node itself forgets absent peers.
   */
  readonly #incarnations = new Map<Pid, string>()
  readonly #byType = new Map<TallyType, Map<string, Tally>>()
  readonly #up = new Set<Pid>()

  constructor(nowMs: () => number) {
    this.nowMs = nowMs
  }

  /**
   * Returns a counter, and creates it at 0 if it is new. Create counters early, because Prometheus
   * does not count the first value of a series as an increase.
   */
  of(type: TallyType, given: string): Tally {
    let names = this.#byType.get(type)
    if (names === undefined) this.#byType.set(type, (names = new Map()))
    const known = names.get(given)
    if (known !== undefined) return known
    if (type === 'peer-restarted' || type === 'link-lost') forgetOldest(names)
    const fits = names.size < NAMES_MAX && given.length <= NAME_LENGTH_MAX
    const name = fits ? given.toWellFormed() : '_OTHER'
    const tally = names.get(name) ?? new Tally()
    names.set(name, tally)
    return tally
  }

  add(type: TallyType, name: string, gapMs: number = EPISODE_GAP_MS): void {
    const tally = this.of(type, name)
    const nowMs = this.nowMs()
    if (nowMs >= tally.endMs) {
      tally.count = 0
      tally.firstMs = nowMs
    }
    tally.total++
    tally.count++
    tally.lastMs = nowMs
    tally.endMs = nowMs + gapMs
    if (this.added.observed) this.added.next({ type, name })
  }

  /** Ends the current episode of a counter early, because its cause is gone. */
  endEpisode(type: TallyType, name: string): void {
    const tally = this.#byType.get(type)?.get(name)
    if (tally !== undefined) tally.endMs = -Infinity
  }

  /** Counts the start of a job. Call the result once, when the job has ended. */
  startJob(name: string): (hasFailed: boolean) => void {
    this.of('job-started', name).total++
    this.of('job-failed', name)
    const ended = this.of('job-ended', name)
    return (hasFailed) => {
      ended.total++
      if (hasFailed) this.add('job-failed', name)
    }
  }

  /**
   * Counts the failure of a long-lived stream, unless the error is expected, or says that the node
   * or store has closed.
   */
  addStreamFailure(name: string, error: unknown): void {
    const code = textProperty(error, 'code') ?? ''
    if (code !== 'CLOSED' && !this.expected.has(code)) this.add('stream-failed', name)
  }

  onEvent(event: NodeEvent): void {
    this.of('event', event.type).total++
    if (event.type === 'outbox-error')
      this.addStreamFailure(event.channel ? `outbox ${event.channel}` : 'outbox', event.error)
    if (event.channel !== undefined) return
    if (event.type === 'peer-restarted' || event.type === 'accepted-by-peer') {
      const { type, pid, incarnation } = event
      const former = this.#incarnations.get(pid) ?? incarnation
      remember(this.#incarnations, pid, incarnation, NAMES_MAX)
      if (type === 'peer-restarted' || former !== incarnation) this.#onRestart(pid)
    }
    if (event.type !== 'link' || event.state === 'connecting') return
    if (event.goodbye || event.occasional) this.#incarnations.delete(event.pid)
    if (event.occasional) return
    if (event.state === 'up') this.#up.add(event.pid)
    else if (this.#up.delete(event.pid) && event.state !== 'idle' && !event.goodbye) {
      this.add('link-lost', `${event.pid}`)
    }
  }

  /**
   * Counts a restart of a peer. The longer the peer was down, the longer the episode stays open, so
   * that the restarts of a crash loop are grouped together.
   */
  #onRestart(pid: Pid): void {
    const lostMs = this.#byType.get('link-lost')?.get(`${pid}`)?.lastMs ?? -Infinity
    const awayMs = lostMs > this.of('peer-restarted', `${pid}`).lastMs ? this.nowMs() - lostMs : 0
    this.add('peer-restarted', `${pid}`, EPISODE_GAP_MS + Math.min(BACK_OFF_MS_MAX, 2 * awayMs))
  }

  report(): TallyReport[] {
    const nowMs = this.nowMs()
    return [...this.#byType].flatMap(([type, names]) =>
      [...names].map(([name, { total, count, firstMs, lastMs, endMs }]): TallyReport => {
        if (nowMs >= endMs) return { type, name, total }
        const episode = [count, Math.round(nowMs - firstMs), Math.round(nowMs - lastMs)] as const
        return { type, name, total, episode }
      }),
    )
  }
}

/**
 * Evicts the counter that has been inactive longest if the map is full, because every deploy brings
 * new pids.
 */
function forgetOldest(names: Map<string, Tally>): void {
  if (names.size < NAMES_MAX) return
  const [oldest] = [...names].reduce((a, b) => (b[1].lastMs < a[1].lastMs ? b : a))
  names.delete(oldest)
}
