/** Renders marble tests as parsable text, with aligned lanes. */
import { escapeText } from '../../common/base/escape-text.ts'
import { LONG_IDLE_FRAMES, renderDrawing } from './drawing.ts'
import { renderNotation } from './notation.ts'
import { tickMsOf } from './marble-test.ts'
import type {
  MarbleCall,
  MarbleDefinition,
  MarbleLane,
  MarblePart,
  MarbleTest,
} from './marble-test.ts'

/** The layout of lanes in text. */
export interface Layout {
  /** The column where drawings begin. */
  readonly column: number
  /** Minimum number of idle frames that are written as a time instead of dashes. */
  readonly longIdleFrames: number
  /** The duration of a frame in milliseconds. Default: 1. */
  readonly tickMs?: number
}

/** Renders a marble test, without a trailing line break. */
export function renderMarbleTest(test: MarbleTest): string {
  const lanes = [...test.given.lanes, ...test.expected.lanes]
  const column = columnFor(lanes.map((lane) => lane.name))
  const layout = { column, longIdleFrames: LONG_IDLE_FRAMES, tickMs: tickMsOf(test.call) }
  return [
    ...test.comments.map((comment) => `// ${comment}`),
    `# ${test.title}`,
    renderCall(test.call),
    ...renderPart(test.given, layout),
    '----',
    ...renderPart(test.expected, layout),
  ].join('\n')
}

/** Renders the lines above or below `----`: lanes, values and errors. */
export function renderPart(part: MarblePart, layout: Layout): readonly string[] {
  return [
    ...part.lanes.map((lane) => renderLane(lane, layout)),
    ...part.definitions.map(renderDefinition),
    ...part.failures.map(({ lane, error }) => {
      const text = error.trim() === '' ? JSON.stringify(error) : error
      return lane === undefined ? `# = ${text}` : `# in ${lane} = ${text}`
    }),
    // Escape line breaks and trim, because the parser splits the text into lines and trims each.
  ].map((line) => line.replace(/[\r\n]/g, escapeText).trimEnd())
}

/** Renders a lane's name and drawing. */
export function renderLane(lane: MarbleLane, layout: Layout): string {
  const drawing = renderDrawing(lane.drawing, layout.longIdleFrames, layout.tickMs)
  return `${lane.name.padEnd(layout.column)}${drawing}`.trimEnd()
}

/** Renders the definition of a letter. */
export function renderDefinition({ letter, value }: MarbleDefinition): string {
  return `${letter} = ${renderNotation(value)}`
}

/** Renders a command line: arguments first, then options. */
export function renderCall(call: MarbleCall): string {
  const options = Object.entries(call.options).map(([key, value]) => `${key}=${value}`)
  return [call.name, ...call.args, ...options].join(' ')
}

/** Returns the column where drawings begin, given the names of the lanes. */
export function columnFor(names: readonly string[]): number {
  return Math.max(...names.map((name) => name.length), 0) + 1
}
