/** Draws the network lane of a picture: each fault is a band from its start to its end. */
import { element, textAt, textWidth } from './text.ts'
import type { MarbleDefinition, MarbleLane } from '../marble-test.ts'
import type { Extent, TimeScale } from './time.ts'
import { renderNotation } from '../notation.ts'

/** A fault and its duration. */
export interface FaultSpan {
  /** The fault as written in the test, such as `partition 1,2|3`. */
  readonly text: string
  readonly style: 'cut' | 'dead' | 'slow' | 'other'
  readonly fromFrame: number
  /**
   * The frame at which the fault ends: `fromFrame` if it is momentary, or the last frame if it
   * never ends.
   */
  readonly toFrame: number
  /**
   * The label of the action that ends the fault, such as `heal`. An action that ends several faults
   * is shown only on the first.
   */
  readonly ending?: string
  /** The affected nodes; empty if all are affected. */
  readonly pids: readonly number[]
  /** Whether the fault is still in effect at the end of the lane. */
  readonly isOpenEnded: boolean
}

/** A fault with its position in the picture. */
export interface FaultBand {
  readonly span: FaultSpan
  readonly fromX: number
  readonly toX: number
  readonly row: number
  /** The right edge of the band, including its labels. */
  readonly endX: number
}

interface FaultText {
  readonly frame: number
  readonly text: string
  readonly type: string
  readonly args: string
}

/** The name of the lane that faults are drawn on. */
export const NETWORK_LANE = 'network'

/**
 * The type of a fault that targets one future envelope or call. It is drawn at the frame of its
 * injection.
 */
const ONE_ENVELOPE = 'one envelope'
const SHAPE_TYPES = ['drop', 'duplicate', 'reorder', 'delay', 'bandwidth']
const STYLES: Readonly<Record<string, FaultSpan['style']>> = {
  partition: 'cut',
  cut: 'cut',
  isolate: 'cut',
  reset: 'cut',
  crash: 'dead',
  'power-off': 'dead',
  pause: 'dead',
  ...Object.fromEntries(SHAPE_TYPES.map((type) => [type, 'slow' as const])),
  skew: 'slow',
  [ONE_ENVELOPE]: 'cut',
  ...Object.fromEntries(
    ['slow', 'stall', 'full', 'fail'].map((action) => [`disk ${action}`, 'slow' as const]),
  ),
}
const NODE_FAULTS = new Set(['crash', 'power-off', 'pause', 'skew', 'cut', 'reset', 'isolate'])
const END_TYPES = new Set([
  'heal',
  'isolate none',
  'restore',
  'resume',
  'restart',
  'disk run',
  'disk room',
])
const MOMENTARY_TYPES = new Set([
  'reset',
  'timeout',
  'name',
  'disk flip',
  'disk wipe',
  'disk rewind',
])

const HEALED_TYPES = new Set([
  'partition',
  'cut',
  'isolate',
  ...SHAPE_TYPES,
  'disk slow',
  'disk stall',
  'disk full',
])

const ROW_HEIGHT = 28
const SIZE = 12
const INDENT = 9
const WIDTH_MIN = 5
const TINTS: Readonly<Partial<Record<FaultSpan['style'], string>>> = { cut: '0.1', dead: '0.2' }

/**
 * Returns the spans of the faults on a lane. A letter without a definition is its own label. A
 * fault of unknown type lasts until the end.
 */
export function faultSpans(
  lane: MarbleLane,
  definitions: readonly MarbleDefinition[],
): readonly FaultSpan[] {
  const lastFrame = Math.max(lane.drawing.frames - 1, 0)
  const texts = lane.drawing.marks.flatMap((mark) => {
    if (mark.kind !== 'next') return []
    const value = definitions.find(({ letter }) => letter === mark.letter)?.value
    const text = value === undefined ? mark.letter : renderNotation(value).replaceAll('"', '')
    return text.split(';').map((one) => parseFaultText(mark.frame, one.trim()))
  })
  const usedEnds = new Set<FaultText>()
  const spans = texts.flatMap((fault, at): readonly FaultSpan[] => {
    if (END_TYPES.has(fault.type)) return []
    const style = STYLES[fault.type] ?? 'other'
    const span = { text: fault.text, style, fromFrame: fault.frame, pids: pidsOf(fault) }
    if (MOMENTARY_TYPES.has(fault.type) || fault.type === ONE_ENVELOPE)
      return [{ ...span, toFrame: fault.frame, isOpenEnded: false }]
    const end = texts.slice(at + 1).find((later) => isEndedBy(fault, later))
    if (end === undefined) return [{ ...span, toFrame: lastFrame, isOpenEnded: true }]
    const isNamed = END_TYPES.has(end.type) && !usedEnds.has(end)
    if (isNamed) usedEnds.add(end)
    const ending = isNamed ? { ending: end.text } : {}
    return [{ ...span, toFrame: end.frame, isOpenEnded: false, ...ending }]
  })
  const unmatchedEnds = texts
    .filter((fault) => END_TYPES.has(fault.type) && !usedEnds.has(fault))
    .filter((fault) => !texts.some((one) => one.frame < fault.frame && isEndedBy(one, fault)))
    .map((fault) => momentarySpan(fault))
  return [...spans, ...unmatchedEnds].toSorted((a, b) => a.fromFrame - b.fromFrame)
}

/** Returns a zero-length span for an ending action, such as `heal`, that has no matching fault. */
function momentarySpan({ text, frame }: FaultText): FaultSpan {
  const style = 'other' as const
  return { text, style, fromFrame: frame, toFrame: frame, pids: [], isOpenEnded: false }
}

function pidsOf({ type, args }: FaultText): readonly number[] {
  const [nodes = ''] = args.split(' ')
  // A role such as `sender[accept]` gives NaN, so no lane is shaded. The role's node is known only
  // at run time.
  return NODE_FAULTS.has(type) ? nodes.split(/[->,]/).map(Number) : []
}

function parseFaultText(frame: number, text: string): FaultText {
  const [type = '', ...args] = text.split(' ')
  if (/ (?:next|\d+(?:st|nd|rd|th)) /.test(text))
    return { frame, text, type: ONE_ENVELOPE, args: '' }
  // Draw a fault such as `crash 2 for 5ms after 10% of accept` like a delay, without shading,
  // because the process is usually down only briefly.
  if (args.includes('after')) return { frame, text, type: 'delay', args: text }
  if (text === 'isolate none') return { frame, text, type: text, args: '' }
  if (type === 'crash' || type === 'resume') return { frame, text, type, args: args[0] ?? '' }
  if (type !== 'disk') return { frame, text, type, args: args.join(' ') }
  const [pid = '', action = ''] = args
  return { frame, text, type: `disk ${action}`, args: pid }
}

/** Returns whether `later` ends `fault`. */
function isEndedBy(fault: FaultText, later: FaultText): boolean {
  if (later.type === 'heal') return HEALED_TYPES.has(fault.type)
  switch (fault.type) {
    case 'partition':
      return later.type === 'partition'
    case 'isolate':
      return later.type.startsWith('isolate')
    case 'cut':
      return later.type === 'restore' && pairOf(later) === pairOf(fault)
    case 'pause':
      return ['resume', 'crash', 'power-off'].includes(later.type) && later.args === fault.args
    case 'disk slow':
    case 'disk stall':
      return later.type === 'disk run' && later.args === fault.args
    case 'disk full':
      return later.type === 'disk room' && later.args === fault.args
    case 'disk fail':
      return ['crash', 'power-off'].includes(later.type) && later.args === fault.args
    case 'crash':
    case 'power-off':
      return later.type === 'restart' && later.args === fault.args
    case 'skew':
      return later.type === 'skew' && later.args.split(' ')[0] === fault.args.split(' ')[0]
    default:
      return (
        SHAPE_TYPES.includes(fault.type) &&
        later.type === fault.type &&
        pathOf(later) === pathOf(fault)
      )
  }
}

function pairOf({ args }: FaultText): string {
  return args.includes('>') ? args : args.split('-').toSorted().join('-')
}

/** Returns the path that a network condition applies to, such as `1>2` in `drop 30% 1>2`. */
function pathOf({ args }: FaultText): string {
  return args.split(' ').slice(1).join(' ')
}

/**
 * Returns the space that faults need on the time axis. A lasting band gets room for its label,
 * unless another fault starts or ends within it.
 */
export function faultExtents(spans: readonly FaultSpan[]): readonly Extent[] {
  const frames = [...new Set(spans.flatMap(({ fromFrame, toFrame }) => [fromFrame, toFrame]))]
  const inOrder = frames.toSorted((a, b) => a - b)
  return inOrder.map((frame, at) => {
    const texts = spans
      .filter(({ fromFrame, toFrame }) => fromFrame === frame && toFrame === inOrder[at + 1])
      .map(({ text }) => INDENT + textWidth(text, SIZE, 'code') + 2)
    return { frame, left: 2, right: Math.max(...texts, 2) }
  })
}

/**
 * Places the bands in as many rows as they need, so that no labels overlap.
 *
 * @param zeroX the position of frame 0
 * @param endOfTimeX where spans without an end stop
 */
export function placeBands(
  spans: readonly FaultSpan[],
  scale: TimeScale,
  zeroX: number,
  endOfTimeX: number,
): readonly FaultBand[] {
  const ends: number[] = []
  return spans.map((span) => {
    const fromX = zeroX + scale.x(span.fromFrame)
    const lastX = span.isOpenEnded ? endOfTimeX : zeroX + scale.x(span.toFrame)
    const toX = Math.max(lastX, fromX + WIDTH_MIN)
    const textEndX = fromX + INDENT + textWidth(span.text, SIZE, 'code')
    const endX =
      span.ending === undefined
        ? Math.max(toX, textEndX)
        : Math.max(toX, textEndX) + INDENT + textWidth(span.ending, SIZE, 'code')
    const freeRow = ends.findIndex((end) => end + 6 <= fromX)
    const row = freeRow < 0 ? ends.length : freeRow
    ends[row] = endX
    return { span, fromX, toX, row, endX }
  })
}

/** Returns the height of a lane with these bands. */
export function networkHeight(bands: readonly FaultBand[]): number {
  return Math.max(...bands.map(({ row }) => row + 1), 1) * ROW_HEIGHT + 14
}

/** Draws the bands of the network lane. */
export function renderBands(bands: readonly FaultBand[], top: number): string {
  return bands.map((band) => renderBand(band, top + 7 + band.row * ROW_HEIGHT)).join('')
}

function renderBand({ span, fromX, toX }: FaultBand, y: number): string {
  const { style, text, ending } = span
  const width = toX - fromX
  const box = { x: fromX, y: y + 2, width, height: ROW_HEIGHT - 4, rx: 3, class: style }
  const edge = { x: fromX, y: y + 2, width: 4, height: ROW_HEIGHT - 4, rx: 2, class: style }
  const textEndX = fromX + INDENT + textWidth(text, SIZE, 'code')
  const base = y + ROW_HEIGHT / 2 + 4
  const parts = [
    element('rect', { ...box, 'fill-opacity': '0.25' }),
    element('rect', edge),
    textAt(fromX + INDENT, base, text, 'y i'),
  ]
  if (ending !== undefined) {
    const end = { x: toX - 2, y: y + 2, width: 2, height: ROW_HEIGHT - 4, class: style }
    if (textEndX <= toX - 2) parts.push(element('rect', end))
    parts.push(textAt(Math.max(toX, textEndX) + INDENT, base, ending, 'y s'))
  }
  return parts.join('')
}

/**
 * Tints the lane of an affected node. Only lasting faults in the styles `cut` and `dead` have a
 * tint.
 */
export function renderTint({ fromX, toX, span }: FaultBand, top: number, height: number): string {
  const opacity = TINTS[span.style]
  if (span.fromFrame === span.toFrame || opacity === undefined) return ''
  const box = { x: fromX, y: top, width: toX - fromX, height, class: span.style }
  return element('rect', { ...box, 'fill-opacity': opacity })
}
