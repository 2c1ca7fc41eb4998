/**
 * Records a simulated cluster, and draws the output lanes (diagram rows) of a cluster marble test.
 */
import { type LabelRequest, EnvelopeLabels, literal } from './envelope-labels.ts'
import { type LaneMark, frameAt, laneMarks } from '../../marbles/trace-lanes.ts'
import { type Labels, assignLabels, assignTwice } from '../../marbles/labels.ts'
import { truncate } from '../../../common/base/describe-value.ts'
import { describeFrame } from './describe-frame.ts'
import type { ClusterCall, LaneSelection } from './cluster-call.ts'
import type { Frame } from '../../../common/ports/transport.ts'
import {
  type MarbleLane,
  type MarblePart,
  type MarbleTest,
  REWRITTEN,
  marbleProblem,
} from '../../marbles/marble-test.ts'
import { type MarbleMark, renderDrawing } from '../../marbles/drawing.ts'
import { BROADCAST, type Pid } from '../../../common/model/pid.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { decodeFrame } from '../../../node/protocol/wire/decode-frame.ts'
import { LiteralNotation, valueOf } from '../../marbles/values.ts'
import { renderDefinition } from '../../marbles/render.ts'
import { hasDiverged } from '../checks/compare-marbles.ts'
import { EXTRA_MARKS_MAX, renderOrList } from '../checks/marble-difference.ts'
import { STOPPED } from '../checks/runaway.ts'

/**
 * Maximum number of marks per lane when a runaway test's output would be written into its file.
 * Nobody wants a longer lane there.
 */
const MARKS_MAX = 10_000

interface SentFrame {
  readonly atMs: number
  readonly from: Pid
  readonly text: string
}

/** Records trace events and frames, and draws the selected lanes. */
export class LaneRecorder {
  readonly envelopes = new EnvelopeLabels()
  readonly #call: ClusterCall
  readonly #events: TraceEvent[] = []
  readonly #frames: SentFrame[] = []
  /** The letter or value to draw for each delivery and dead letter, determined when it happened. */
  readonly #labels = new Map<TraceEvent, LabelRequest>()

  constructor(call: ClusterCall) {
    this.#call = call
  }

  /** Discards the events and frames recorded so far. Call it at time 0. */
  reset(): void {
    this.#events.length = 0
    this.#frames.length = 0
  }

  record(event: TraceEvent): void {
    this.#events.push(event)
    if (!('pid' in event) || event.type === 'call' || event.type === 'callback') return
    this.envelopes.record(event)
    if (event.type === 'received') this.#labels.set(event, this.envelopes.received(event))
    if (event.type === 'dead' && event.detail === undefined)
      this.#labels.set(event, this.envelopes.dead(event))
  }

  /** Records a frame that a node sent or, without `parts`, a connection attempt. */
  frameSent(atMs: number, from: Pid, to: Pid, parts?: Frame): void {
    const receiver = this.#call.pids.length > 2 ? ` to ${to}` : ''
    const text = parts === undefined ? 'CONNECT' : describeFrame(decodeFrame(parts))
    this.#frames.push({ atMs, from, text: text + receiver })
  }

  /**
   * Draws the selected lanes.
   *
   * @param fromMs the time of frame 0
   * @param frames the length of the lanes
   */
  toPart(test: MarbleTest, fromMs: number, frames: number): MarblePart {
    const lanes = this.#lanes(fromMs, frames)
    const labelledValues = labelledValuesOf(test)
    return assignTwice(test.expected.definitions, (previous) => {
      const labels = assignLabels(labelledValues, previous)
      const marbleLanes = lanes.map(({ name, marks }): MarbleLane => {
        const drawing = { marks: marks.map((mark) => markOf(mark, labels)), frames }
        return { name, drawing }
      })
      return { lanes: marbleLanes, definitions: labels.assigned, failures: [] }
    })
  }

  /**
   * Throws if a lane can no longer match the expected marbles, is too dense to draw, or is too long
   * to write into the test's file.
   */
  failEarly(test: MarbleTest, fromMs: number, frames: number, nowMs: number): void {
    const { tickMs } = this.#call
    const nowFrame = Math.min(frames, frameAt(nowMs, fromMs, tickMs))
    for (const { name, marks } of this.#lanes(fromMs, frames)) {
      const drawn = test.expected.lanes.find((lane) => lane.name === name)?.drawing
      const isWrong =
        drawn && !REWRITTEN.has(test)
          ? hasDiverged(drawn, marks, nowFrame)
          : marks.length > MARKS_MAX
      if (!isWrong && isDrawable(marks)) continue
      const labels = assignLabels(labelledValuesOf(test), test.expected.definitions)
      const first = marks.slice(0, (drawn?.marks.length ?? 0) + EXTRA_MARKS_MAX)
      const actual = { marks: first.map((mark) => markOf(mark, labels)), frames: nowFrame }
      const more = first.length < marks.length ? ` and ${marks.length - first.length} more` : ''
      const lines = [
        `${name}: ${STOPPED}`,
        ...(drawn ? [`expected ${renderOrList(drawn, tickMs)}`] : []),
        `actual   ${renderOrList(actual, tickMs)}${more}`,
        ...labels.assigned.map((one) => truncate(renderDefinition(one))),
      ]
      throw marbleProblem(lines.join('\n  '))
    }
  }

  #lanes(fromMs: number, frames: number): { name: string; marks: LaneMark<LabelRequest>[] }[] {
    const { tickMs, pids, lanes: selections } = this.#call
    const at = (atMs: number): number => frameAt(atMs, fromMs, tickMs)
    return pids.flatMap((pid) => {
      const nodeSelections = selections.filter((selection) => (selection.pid ?? pid) === pid)
      return nodeSelections.map(({ kind, channel }) => {
        const marks = this.#marks(kind, pid, channel, at)
        return {
          name: `${kind}${pid}${channel === undefined ? '' : `.${channel}`}`,
          marks: marks.filter(({ frame }) => isWithin(frame, frames)),
        }
      })
    })
  }

  #marks(
    kind: LaneSelection['kind'],
    pid: Pid,
    channel: string | undefined,
    at: (atMs: number) => number,
  ): readonly LaneMark<LabelRequest>[] {
    if (kind === 'frames') return this.#frameMarks(pid, at)
    const events = this.#events.filter((one) => one.type !== 'received' || one.channel === channel)
    return laneMarks(kind, pid, events, ({ atMs }) => at(atMs), {
      inbox: (event) => this.#labelOf(event),
      dead: (event) => this.#labelOf(event),
      output: ({ value }) => ({ value }),
      links: (changes) => ({
        value: literal(describeLinks(changes)),
        preferred: preferredLinkLabel(changes),
      }),
    })
  }

  /**
   * Returns the marks for the wire frames that a node sent. Frames of the same tick share one mark.
   */
  #frameMarks(pid: Pid, at: (atMs: number) => number): readonly LaneMark<LabelRequest>[] {
    const ticks = new Map<number, SentFrame[]>()
    for (const sent of this.#frames.filter(({ from }) => from === pid)) {
      const frame = at(sent.atMs)
      ticks.set(frame, [...(ticks.get(frame) ?? []), sent])
    }
    return [...ticks].map(([frame, sent]): LaneMark<LabelRequest> => {
      const value = literal(sent.map(({ text }) => text).join('; '))
      return { frame, kind: 'next', value: { value, preferred: sent[0]?.text.charAt(0) } }
    })
  }

  #labelOf(event: TraceEvent): LabelRequest {
    return this.#labels.get(event) ?? { value: undefined }
  }
}

/**
 * Returns the letters of the test's input with their values. A letter without a definition stands
 * for a broadcast of that letter.
 */
function labelledValuesOf({
  given,
}: MarbleTest): readonly (readonly [letter: string, value: unknown])[] {
  const defined = given.definitions.map(({ letter, value }) => {
    return [
      letter,
      value.kind === 'literal' ? new LiteralNotation(value) : valueOf(letter, value),
    ] as const
  })
  const letters = given.lanes.flatMap(({ drawing }) =>
    drawing.marks.flatMap((mark) => (mark.kind === 'next' ? [mark.letter] : [])),
  )
  const others = [...new Set(letters)].filter((one) => defined.every(([letter]) => letter !== one))
  return [...defined, ...others.map((one) => [one, { pid: BROADCAST, msg: one }] as const)]
}

function isDrawable(marks: readonly LaneMark<unknown>[]): boolean {
  try {
    renderDrawing({ marks: marks.map((mark) => ({ ...mark, letter: 'a' })), frames: 0 })
    return true
  } catch {
    // `renderDrawing` throws only if the marks are too dense to draw.
    return false
  }
}

function isWithin(frame: number, frames: number): boolean {
  return frame >= 0 && frame < frames
}

function markOf(mark: LaneMark<LabelRequest>, labels: Labels): MarbleMark {
  const { frame } = mark
  if (mark.kind === 'complete') return { frame, kind: 'complete' }
  const { value: request } = mark
  const letter = 'letter' in request ? request.letter : labels.of(request.value, request.preferred)
  return { frame, kind: 'next', letter }
}

/** Formats changes of links: `2, 3 up; 4 down`. */
function describeLinks(changes: Readonly<Record<Pid, string>>): string {
  const states = new Map<string, string[]>()
  for (const [peer, state] of Object.entries(changes)) {
    states.set(state, [...(states.get(state) ?? []), peer])
  }
  return [...states].map(([state, peers]) => `${peers.join(', ')} ${state}`).join('; ')
}

function preferredLinkLabel(changes: Readonly<Record<Pid, string>>): string | undefined {
  const [first, ...others] = new Set(Object.values(changes))
  return others.length === 0 ? first?.charAt(0) : undefined
}
