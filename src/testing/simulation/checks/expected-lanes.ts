/** Records the lanes that a test expects, and compares them at the end. */
import type { Expectation } from './expectations.ts'
import { type LaneKind, type LaneMark, frameAt, laneMarks } from '../../marbles/trace-lanes.ts'
import {
  DrawingError,
  type MarbleDrawing,
  type MarbleMark,
  parseDrawing,
} from '../../marbles/drawing.ts'
import { BROADCAST, type Pid } from '../../../common/model/pid.ts'
import type { OutgoingEnvelope } from '../../../common/model/envelope.ts'
import { envelopeKeyProblem } from '../../../common/model/envelope-keys.ts'
import type { TraceEvent, TraceEventOf } from '../../../node/recording/trace-event.ts'
import { isDeepStrictEqual } from 'node:util'
import { formatPath } from '../../../common/base/describe-value.ts'
import {
  AN_OBJECT,
  A_RECEIVER,
  A_STRING,
  type Rule,
  checkArgument,
  invalidArgument,
} from '../../../common/model/check-arguments.ts'
import { ExpectedObservables } from './expected-observables.ts'
import { lettersOf, renderDifference, valueOf } from './marble-difference.ts'
import { type ExpectationHost, PendingExpectations } from './pending-expectations.ts'

interface LaneQuery {
  readonly kind: LaneKind
  readonly pid: Pid
  readonly from?: Pid | undefined
  readonly channel?: string | undefined
}

/** The value of each event on a lane. */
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

/** The expectations of one simulation. */
export class ExpectedLanes {
  readonly observables: ExpectedObservables
  readonly #host: ExpectationHost
  readonly #frameMs: number
  readonly #pending: PendingExpectations

  constructor(host: ExpectationHost, frameMs: number) {
    this.#host = host
    this.#frameMs = frameMs
    this.#pending = new PendingExpectations(host)
    this.observables = new ExpectedObservables(host, this.#pending, frameMs)
  }

  /** The time at which all of them can be evaluated. */
  get untilMs(): number {
    return this.#pending.untilMs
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
    return this.#expect({ kind: 'dead', pid })
  }

  sends(pid: Pid, marbles: string, values: Readonly<Record<string, OutgoingEnvelope>> = {}): void {
    const { nowMs } = this.#host
    this.#pending.checkPid(pid)
    checkArgument('sends', 'marbles', marbles, A_STRING)
    checkArgument('sends', 'values', values, AN_OBJECT)
    const { marks } = parseDrawing(marbles, this.#frameMs)
    checkValuesUsed('sends', marks, values)
    for (const [letter, envelope] of Object.entries(values)) checkEnvelope(letter, envelope)
    for (const mark of marks) {
      if (mark.kind !== 'next')
        throw new DrawingError(`"${marbles}": outbox marbles may only contain letters`)
      const envelope = values[mark.letter] ?? { pid: BROADCAST, msg: mark.letter }
      this.#host.schedule(nowMs + mark.frame * this.#frameMs, () => {
        this.#host.as(pid, (node) => node.outbox.next(envelope))
      })
    }
  }

  /** See `PendingExpectations.evaluate`. */
  evaluate(): void {
    this.#pending.evaluate()
  }

  #expect(query: LaneQuery): Expectation {
    this.#pending.checkPid(query.pid)
    if (query.from !== undefined) this.#pending.checkPid(query.from)
    const fromMs = this.#host.nowMs
    const events: TraceEvent[] = []
    const subscription = this.#host.trace.subscribe((event) => {
      if (event.type === 'received' && event.channel !== query.channel) return
      if (matches(event, query)) events.push(event)
    })
    const expectation: Expectation = {
      toBe: (marbles, values = {}) => {
        const name = queryName(query)
        checkArgument(`${name}.toBe`, 'marbles', marbles, MARBLES)
        checkArgument(`${name}.toBe`, 'values', values, AN_OBJECT)
        const drawing = parseDrawing(marbles, this.#frameMs)
        for (const mark of drawing.marks) expectedMark(mark, values)
        checkValuesUsed(`${name}.toBe`, drawing.marks, values)
        const evaluate = (): string | undefined => {
          subscription.unsubscribe()
          return this.#compare(query, drawing, values, events, fromMs)
        }
        const untilMs = fromMs + drawing.frames * this.#frameMs
        this.#pending.add(expectation, untilMs, evaluate)
      },
    }
    return this.#pending.announce(expectation, queryName(query))
  }

  #compare(
    { kind, pid }: LaneQuery,
    drawing: MarbleDrawing,
    values: Readonly<Record<string, unknown>>,
    events: readonly TraceEvent[],
    fromMs: number,
  ): string | undefined {
    const frame = ({ atMs }: TraceEvent): number => frameAt(atMs, fromMs, this.#frameMs)
    const all = laneMarks(kind, pid, events, frame, LANE_VALUES)
    const actual = all.filter((mark) => mark.frame < drawing.frames)
    const expected = drawing.marks.map((mark) => expectedMark(mark, values))
    if (isDeepStrictEqual(actual, expected)) return undefined
    const difference = renderDifference(drawing, actual, { values, frameMs: this.#frameMs })
    if (kind !== 'output' || expected.at(-1)?.kind !== 'complete') return difference
    return `${difference} the outputs have no |: to expect a completion, use expectObservable\n `
  }
}

/** Marbles that take no time would expect nothing. */
const MARBLES: Rule = {
  expected: "marbles, such as '--a', or ' 100ms ' to expect no events for that long",
  accepts: (value) => typeof value === 'string' && value.trim() !== '',
}

/**
 * Checks that the marbles use every value: one without a letter was meant to be drawn.
 *
 * @throws ClusterError `INVALID_ARGUMENT`
 */
function checkValuesUsed(call: string, marks: readonly MarbleMark[], values: object): void {
  const letters = new Set(lettersOf(marks))
  const unused = Object.keys(values).filter((key) => !letters.has(key))
  if (unused.length === 0) return
  const problem = 'this letter does not appear in the marbles: draw it, or remove it'
  throw invalidArgument(
    call,
    unused.map((key) => `${formatPath('values', [key])}: ${problem}`),
  )
}

const AN_ENVELOPE: Rule = {
  expected: "an envelope, such as { pid: 2, msg: 'hi' }",
  accepts: (value) => AN_OBJECT.accepts(value) && A_RECEIVER.accepts((value as { pid?: Pid }).pid),
}

/**
 * Checks an envelope that a test sends: an invalid one would be a dead letter, which few tests see.
 *
 * @throws ClusterError `INVALID_ARGUMENT`
 */
function checkEnvelope(letter: string, envelope: OutgoingEnvelope): void {
  const name = formatPath('values', [letter])
  checkArgument('sends', name, envelope, AN_ENVELOPE)
  const problem = envelopeKeyProblem(envelope)
  if (problem !== undefined) throw invalidArgument('sends', [`${name}.${problem}`])
}

function expectedMark(
  mark: MarbleMark,
  values: Readonly<Record<string, unknown>>,
): LaneMark<unknown> {
  const { frame } = mark
  if (mark.kind === 'complete') return { frame, kind: 'complete' }
  if (mark.kind !== 'next')
    throw new DrawingError(
      'a cluster lane may only contain letters and a final |: to expect an error, use expectObservable',
    )
  const { letter } = mark
  return { frame, kind: 'next', value: valueOf(letter, values) }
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
