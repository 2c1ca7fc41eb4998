/** Collects statistics from the trace of a run, for the report of `explore`. */
import type { Pid } from '../../../common/model/pid.ts'
import type { TraceEvent, TraceEventOf } from '../../../node/recording/trace-event.ts'
import { GRACE_MS } from '../../../services/flow/tuning.ts'
import { isLostToIsolation, messageName } from '../../simulation/envelopes/message-name.ts'
import type { RunStats } from '../../simulation/run-stats/run-stats.ts'
import type { Plan } from '../shared/plan.ts'

/** Matches the faults that only end other faults. */
const RECOVERY =
  /^(heal|restore|restart|resume|isolate none|disk \d+ (run|room)|\w+ 0%|skew \d+ x1 )/
const OF_FRAMES = /^(drop|duplicate|reorder|delay) [\d~]/

export class TraceCounts {
  readonly #runStats: RunStats
  readonly #untilMs: number
  /**
   * The links between running processes that have ever been up. `sinceMs` is when a link went down.
   */
  readonly #links = new Map<string, { readonly ends: readonly Pid[]; sinceMs?: number }>()
  /** When each call of `recordCalls` began, keyed by pid and call number. */
  readonly #calledMs = new Map<string, number>()
  #messages = 0
  #hasLostPeer = false
  #usesPresence = false

  constructor(runStats: RunStats, { untilMs }: Plan) {
    this.#runStats = runStats
    this.#untilMs = untilMs
  }

  note(event: TraceEvent): void {
    if (event.type === 'sent' && event.to !== event.pid) this.#messages++
    else if (event.type === 'output') {
      this.#noteCall(event)
      this.#runStats.count('output', outputKindOf(event.value), 'all')
      this.#usesPresence ||= this.#runStats.usesPresence
    } else if (event.type === 'fault') {
      if (event.envelope !== undefined) this.#runStats.count('run', 'envelopes', 'hit')
      if (!isLostToIsolation(event) && !RECOVERY.test(event.fault))
        this.#runStats.count('fault', faultKindOf(event.fault), 'all')
    } else if (event.type === 'link') {
      const { pid, peer, state, atMs } = event
      const link = this.#links.get(`${pid} ${peer}`)
      this.#hasLostPeer ||= this.#isLost(link?.sinceMs, atMs)
      if (state === 'up') this.#links.set(`${pid} ${peer}`, { ends: [pid, peer] })
      else if (link !== undefined) link.sinceMs ??= atMs
    } else if (event.type === 'crashed' || event.type === 'closed')
      this.#endLinks(event.atMs, event.pid)
  }

  /**
   * Finishes the counts.
   * @returns whether a node was cut off from a running peer long enough to consider it lost
   */
  end(nowMs: number): boolean {
    this.#endLinks(nowMs)
    this.#runStats.count('run', 'calls', 'messages', this.#messages)
    if (this.#usesPresence || this.#runStats.usesPresence)
      this.#runStats.count('run', 'presence', 'used')
    return this.#hasLostPeer
  }

  #noteCall({ pid, atMs, value }: TraceEventOf<'output'>): void {
    const { call, answer } = Object(value) as { readonly call?: unknown; readonly answer?: unknown }
    if (typeof call === 'number') {
      this.#calledMs.set(`${pid} ${call}`, atMs)
      this.#runStats.count('run', 'calls', 'made')
    }
    const calledMs = typeof answer === 'number' ? this.#calledMs.get(`${pid} ${answer}`) : undefined
    // Round to two significant digits, to keep the histogram small.
    if (calledMs !== undefined)
      this.#runStats.count('run', 'latency', Math.round(atMs - calledMs).toPrecision(2))
  }

  #endLinks(atMs: number, pid?: Pid): void {
    for (const [key, { ends, sinceMs }] of this.#links) {
      if (pid !== undefined && !ends.includes(pid)) continue
      this.#hasLostPeer ||= this.#isLost(sinceMs, atMs)
      this.#links.delete(key)
    }
  }

  #isLost(sinceMs: number | undefined, atMs: number): boolean {
    return sinceMs !== undefined && Math.min(atMs, this.#untilMs) - sinceMs >= GRACE_MS
  }
}

function outputKindOf(value: unknown): string {
  const name = messageName({ msg: value })
  if (name === 'message') return Array.isArray(value) ? 'array' : typeof value
  return typeof value === 'string' ? name.replaceAll(/\d+/g, 'N') : name
}

function faultKindOf(fault: string): string {
  const [action = '', , third] = fault.split(' ')
  if (action === 'disk') return `disk-${third}`
  return OF_FRAMES.test(fault) && third !== 'of' ? 'frames' : action
}
