/** Counts what happens at a node, by type and name, for its metrics and its list of problems. */
import { Subject } from 'rxjs'
import { remember } from '../../base/remember.ts'
import type { NodeEvent } from '../../model/node-event.ts'
import type { Pid } from '../../model/pid.ts'
import { JobSubscribers } from './job-subscribers.ts'
import { textProperty } from '../../base/thrown-text.ts'

/** The kinds of tallies. Each comment says what the tallies below it are named after. */
export type TallyType =
  /** The type of a node's event. */
  | 'event'
  /** A pid. */
  | 'peer-restarted'
  | 'link-lost'
  /** A topic. */
  | 'published'
  | 'heard'
  | 'missed'
  | 'evicted'
  /** A topic. These two totals are gauges: they also fall. */
  | 'retained-bytes'
  | 'retained-subjects'
  /** The schema's owner: `topic orders`, `presence users`, `store stock` or `mailbox inbox`. */
  | 'rejected'
  /** What the stream does: `outbox`, or a call and its name, such as `handle price`. */
  | 'stream-failed'
  /** A job of `singleton`, `onOneNode` or `whileLeader`. All jobs of `withLock` share the name `withLock`. */
  | 'job-started'
  | 'job-ended'
  | 'job-failed'
  /** A group. */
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

/** Occurrences that are closer together than this belong to one episode. */
export const EPISODE_GAP_MS = 120_000
/** Kubernetes doubles the pause before each restart of a crashed container, up to this. */
const BACK_OFF_MS_MAX = 300_000
/** Names may be made from data. Beyond these limits they are counted as `_OTHER`. */
const NAMES_MAX = 256
const NAME_LENGTH_MAX = 512

/** A tally as plain data. Ages are relative, because the clocks of machines differ. */
export interface TallyReport {
  readonly type: TallyType
  readonly name: string
  readonly total: number
  /** The episode that has not ended: its occurrences, and the ages of the first and the last. */
  readonly episode?: readonly [count: number, firstAgeMs: number, lastAgeMs: number] | undefined
}

/** One counter. A hot path increments `total` itself, which reads no clock and starts no episode. */
export class Tally {
  total = 0
  count = 0
  firstMs = -Infinity
  lastMs = -Infinity
  /** When the episode ends, unless there is a further occurrence. */
  endMs = -Infinity
}

/** The tallies of one node. */
export class Tallies {
  readonly nowMs: () => number
  /** Emits each occurrence that `add` counts. */
  readonly added = new Subject<{ readonly type: TallyType; readonly name: string }>()
  /** The error codes that are no failure of a job: see `expectErrors`. */
  readonly expected = new Set<string>()
  readonly jobs = new JobSubscribers()
  /** The last process of each peer, until it says goodbye. The node itself forgets absent peers. */
  readonly #incarnations = new Map<Pid, string>()
  readonly #byType = new Map<TallyType, Map<string, Tally>>()
  readonly #up = new Set<Pid>()

  constructor(nowMs: () => number) {
    this.nowMs = nowMs
  }

  /** Creates the tally at 0: Prometheus sees no increase in the first value of a series. */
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

  /** Ends an episode before its time, because its cause is gone. */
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

  /** Counts a long-lived stream that an error has ended, unless its node or store has closed. */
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

  /** The longer a crashed peer was away, the longer its episode waits for the next restart. */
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

/** Pids come and go with deploys, so a new one takes the place of the one that is quiet longest. */
function forgetOldest(names: Map<string, Tally>): void {
  if (names.size < NAMES_MAX) return
  const [oldest] = [...names].reduce((a, b) => (b[1].lastMs < a[1].lastMs ? b : a))
  names.delete(oldest)
}
