/**
 * Records the inboxes, outputs, links and dead letters that a test has marbles for, and compares
 * them at the end.
 */
import type { Expectation } from './expectations.ts'
import {
  EVENT_TYPES,
  type LaneKind,
  type LaneMark,
  frameAt,
  laneMarks,
} from '../../marbles/trace-lanes.ts'
import { DrawingError, type MarbleDrawing, parseDrawing } from '../../marbles/drawing.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { TraceEvent, TraceEventOf } from '../../../node/recording/trace-event.ts'
import { truncate } from '../../../common/base/describe-value.ts'
import { type Rule, checkArgument } from '../../../common/model/check-arguments.ts'
import { differenceOf, earlyDifferenceOf, isDrawn } from './compare-marbles.ts'
import { inspect } from 'node:util'
import { SOME_VALUES, lettersOf } from './marble-difference.ts'
import type { ExpectationHost, PendingExpectations } from './pending-expectations.ts'

interface LaneQuery {
  readonly kind: LaneKind
  readonly pid: Pid
  readonly from?: Pid | undefined
  readonly channel?: string | undefined
}

/** For each kind of lane (diagram row), returns the value to compare with the marbles. */
const LANE_VALUES = {
  inbox: ({ msg }: { readonly msg: unknown }): unknown => msg,
  output: ({ value }: { readonly value: unknown }): unknown => value,
  links: (changes: Readonly<Record<Pid, string>>): unknown => changes,
  dead: ({ to, reason, outcome }: TraceEventOf<'dead'>): unknown => ({
    to,
    reason,
    outcome,
  }),
}

/** The marbles of one `toBe`, and the time of their first frame. */
interface ExpectedLane {
  readonly query: LaneQuery
  readonly drawing: MarbleDrawing
  readonly values: object
  readonly fromMs: number
}

/** The expectations of one simulation about inboxes, outputs, links and dead letters. */
export class ExpectedLanes {
  readonly #host: ExpectationHost
  readonly #frameMs: number
  readonly #pending: PendingExpectations
  /** For each lane, a callback that notifies its latest expectation when a newer one takes over. */
  readonly #handOvers = new Map<string, () => void>()

  constructor(host: ExpectationHost, pending: PendingExpectations, frameMs: number) {
    this.#host = host
    this.#pending = pending
    this.#frameMs = frameMs
  }

  expectInbox(pid: Pid, from?: Pid, channel?: string): Expectation {
    return this.#expect({ kind: 'inbox', pid, from, channel })
  }

  expectOutput(pid: Pid): Expectation {
    return this.#expect({ kind: 'output', pid })
  }

  expectLinks(pid: Pid): Expectation {
    return this.#expect({ kind: 'links', pid })
  }

  expectDead(pid: Pid): Expectation {
    this.#host.hints.watchesDead(pid)
    return this.#expect({ kind: 'dead', pid })
  }

  #expect(query: LaneQuery): Expectation {
    this.#pending.checkPid(query.pid)
    if (query.from !== undefined) this.#pending.checkPid(query.from)
    const fromMs = this.#host.nowMs
    const events: TraceEvent[] = []
    let count = 0
    /**
     * The number of events recorded before the next expectation on this lane took over.
     * `handedOverMs` is when that happened.
     */
    let own = Infinity
    let handedOverMs: number | undefined
    const key = JSON.stringify(query)
    this.#handOvers.get(key)?.()
    this.#handOvers.set(key, () => {
      own = events.length
      handedOverMs = this.#host.nowMs
    })
    const subscription = this.#host.trace.subscribe((event) => {
      if (event.type === 'received' && event.channel !== query.channel) return
      if (!matches(event, query)) return
      events.push(event)
      if (event.type === EVENT_TYPES[query.kind]) count++
    })
    const expectation: Expectation = {
      toBe: (marbles, values = {}) => {
        const name = queryName(query)
        checkArgument(`${name}.toBe`, 'marbles', marbles, MARBLES)
        checkArgument(`${name}.toBe`, 'values', values, SOME_VALUES)
        const drawing = parseDrawing(marbles, this.#frameMs, 'any')
        if (drawing.marks.some(({ kind }) => kind !== 'next' && kind !== 'complete'))
          throw new DrawingError(LETTERS_ONLY)
        const untilMs = fromMs + drawing.frames * this.#frameMs
        const lane = { query, drawing, values, fromMs }
        const evaluate = (): string | undefined => {
          const difference = this.#compare(lane, events)
          if (difference !== undefined) return difference
          subscription.unsubscribe()
          return void this.#noteLater(lane, events.slice(0, own), handedOverMs ?? this.#host.nowMs)
        }
        const { length } = lettersOf(drawing.marks)
        this.#pending.add(expectation, untilMs, {
          evaluate,
          evaluateEarly: () => this.#compareEarly(lane, events),
          isShort: () => count < length,
        })
      },
    }
    return this.#pending.announce(expectation, queryName(query))
  }

  #compare(lane: ExpectedLane, events: readonly TraceEvent[]): string | undefined {
    const { query, drawing, values } = lane
    const actual = this.#marksOf(lane, events)
    const legend = { values, frameMs: this.#frameMs }
    const inTime = actual.filter(({ frame }) => frame < drawing.frames)
    if (isDrawn(drawing, inTime, legend)) return undefined
    const difference = differenceOf(drawing, actual, legend)
    if (query.kind !== 'output' || drawing.marks.at(-1)?.kind !== 'complete') return difference
    return `${difference} the outputs have no |: to expect a completion, use expectObservable\n `
  }

  #compareEarly(lane: ExpectedLane, events: readonly TraceEvent[]): string | undefined {
    const { drawing, values, fromMs } = lane
    const inTime = this.#marksOf(lane, events).filter(({ frame }) => frame < drawing.frames)
    const nowFrame = frameAt(this.#host.nowMs, fromMs, this.#frameMs)
    return earlyDifferenceOf(drawing, inTime, { values, frameMs: this.#frameMs }, nowFrame)
  }

  #noteLater(lane: ExpectedLane, events: readonly TraceEvent[], endMs: number): void {
    const marks = this.#marksOf(lane, events).filter((mark) => mark.kind === 'next')
    const [first, ...others] = marks.filter(({ frame }) => frame >= lane.drawing.frames)
    if (first === undefined) return
    // Give no hint if the final silence is no longer than an earlier gap between values. The stream
    // then looks endless, and a test can only draw its beginning.
    const frames = marks.map(({ frame }) => frame)
    const silence = frameAt(endMs, lane.fromMs, this.#frameMs) - (frames.at(-1) ?? 0)
    if (frames.some((frame, at) => at > 0 && frame - (frames[at - 1] ?? 0) >= silence)) return
    const more = others.length === 0 ? '' : `, and ${others.length} more after it`
    this.#host.runStats.hint(
      `${queryName(lane.query)} has values after its marbles`,
      `${truncate(inspect(first.value, { breakLength: Infinity }))} came in frame ${first.frame}${more}`,
      'If that is right, draw it, or end the run before it',
    )
  }

  #marksOf(
    { query: { kind, pid }, fromMs }: ExpectedLane,
    events: readonly TraceEvent[],
  ): readonly LaneMark<unknown>[] {
    const frame = ({ atMs }: TraceEvent): number => frameAt(atMs, fromMs, this.#frameMs)
    return laneMarks(kind, pid, events, frame, LANE_VALUES)
  }
}

const LETTERS_ONLY =
  'a cluster lane may only contain letters and a final |: to expect an error, use expectObservable'

/** Rejects blank marbles, which cover no time and so would assert nothing. */
const MARBLES: Rule = {
  expected: "marbles, such as '--a', or ' 100ms ' to expect no events for that long",
  accepts: (value) => typeof value === 'string' && value.trim() !== '',
}

function matches(event: TraceEvent, { kind, pid, from }: LaneQuery): boolean {
  if (!('pid' in event) || event.pid !== pid) return false
  if (event.type === 'received') return kind === 'inbox' && (from ?? event.from) === event.from
  return true
}

function queryName({ kind, pid, from }: LaneQuery): string {
  const ofSender = from === undefined ? '' : `, ${from}`
  return `expect${kind.charAt(0).toUpperCase()}${kind.slice(1)}(${pid}${ofSender})`
}
