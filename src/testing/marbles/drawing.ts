/** Parses and renders drawings. A drawing is the marble string of one lane, such as `--a--|`. */
import { ClusterError, nameErrors } from '../../common/model/cluster-error.ts'

/** One mark on a lane. A frame lasts one millisecond, unless the command sets `tick=`. */
export type MarbleMark =
  | { readonly frame: number; readonly kind: 'next'; readonly letter: string }
  | { readonly frame: number; readonly kind: MarbleSign }

/** The kinds of marks other than letters. */
export type MarbleSign = keyof typeof SIGNS

/** The marks on a lane, in chronological order. Marks in the same frame form a group. */
export interface MarbleDrawing {
  readonly marks: readonly MarbleMark[]
  /** The length of the drawing in frames, that is, the last character's frame number plus one. */
  readonly frames: number
}

const SIGNS = { complete: '|', error: '#', subscribe: '^', unsubscribe: '!' } as const
const KINDS = Object.fromEntries(Object.entries(SIGNS).map(([kind, sign]) => [sign, kind]))
const UNITS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000 }
const TIME = /^([0-9]+(?:\.[0-9]+)?)(ms|s|m)(?: |$)/
const LETTER = /^[A-Za-z]$/

const ADVICE = 'space the input events further apart, or use a smaller tick'

/** Minimum number of idle frames that are written as a time (`20ms`) instead of dashes. */
export const LONG_IDLE_FRAMES = 20

/**
 * The error for an invalid drawing (`INVALID_ARGUMENT`). For a drawing in a marble file, the caller
 * adds the file and line.
 */
export class DrawingError extends ClusterError {
  constructor(problem: string) {
    super('INVALID_ARGUMENT', problem)
  }
}

nameErrors(DrawingError, 'DrawingError')

/**
 * Parses a drawing.
 *
 * @param text dashes, letters, signs, groups `(ab)` and times ` 10ms `; a space takes no time
 * @param tickMs the duration of a frame in milliseconds
 * @param values with `any`, every character without a special meaning is a value, as in RxJS
 * @throws DrawingError
 */
export function parseDrawing(
  text: string,
  tickMs = 1,
  values: 'letters' | 'any' = 'letters',
): MarbleDrawing {
  const marks: MarbleMark[] = []
  let frame = 0
  let groupStart = -1
  for (let at = 0; at < text.length;) {
    const character = String.fromCodePoint(text.codePointAt(at) as number)
    const time = at === 0 || text.charAt(at - 1) === ' ' ? TIME.exec(text.slice(at)) : null
    if (time !== null) {
      if (groupStart >= 0)
        throw new DrawingError('time cannot pass inside a group: close it with ")" first')
      frame += (Number(time[1]) * (UNITS[time[2] ?? ''] ?? 1)) / tickMs
      at += time[0].length
      continue
    }
    at += character.length
    if (character === ' ') continue
    if (character === '(') {
      if (groupStart >= 0) throw new DrawingError('a group cannot contain a group')
      groupStart = frame
    } else if (character === ')') {
      if (groupStart < 0) throw new DrawingError('there is a ")" without a matching "("')
      groupStart = -1
    } else if (character === '-') {
      if (groupStart >= 0)
        throw new DrawingError('time cannot pass inside a group: close it with ")" first')
    } else {
      marks.push(markOf(character, groupStart < 0 ? frame : groupStart, values === 'any'))
    }
    frame += 1
  }
  if (groupStart >= 0) throw new DrawingError('a group is not closed: add ")"')
  if (!Number.isInteger(frame))
    throw new DrawingError(`a time is not a whole number of ${frameUnit(tickMs)}`)
  checkOrder(marks)
  return { marks, frames: frame }
}

/**
 * Renders a drawing as text that `parseDrawing` can read back.
 *
 * @param longIdleFrames the minimum number of idle frames that are written as a time
 * @param tickMs the duration of a frame in milliseconds
 * @throws DrawingError if a mark cannot be drawn at its frame
 */
export function renderDrawing(
  drawing: MarbleDrawing,
  longIdleFrames = LONG_IDLE_FRAMES,
  tickMs = 1,
): string {
  let text = ''
  let cursor = 0
  for (const [frame, marks] of groupByFrame(drawing.marks)) {
    if (!Number.isInteger(frame)) {
      const unit = frameUnit(tickMs)
      throw new DrawingError(`a mark at frame ${frame} does not fall on a whole number of ${unit}`)
    }
    if (frame < cursor) {
      throw new DrawingError(`the mark at frame ${frame} overlaps the group before it: ${ADVICE}`)
    }
    const signs = marks.map(signOf).join('')
    const token = marks.length > 1 ? `(${signs})` : signs
    text += renderIdle(frame - cursor, longIdleFrames, tickMs) + token
    cursor = frame + [...token].length
  }
  const rest = drawing.frames - cursor
  const isLong = rest >= Math.max(longIdleFrames, 2)
  text += isLong ? `${renderIdle(rest - 1, 1, tickMs)}-` : '-'.repeat(Math.max(rest, 0))
  return text.trim()
}

/**
 * Returns the shortest time (such as `10ms`) in a drawing, in milliseconds, or Infinity if it has
 * none.
 */
export function shortestTime(text: string): number {
  const times = text.matchAll(/(?<=^| )([0-9.]+)(ms|s|m)(?= |$)/g)
  return Math.min(...[...times].map((time) => Number(time[1]) * (UNITS[time[2] ?? ''] ?? 1)))
}

function renderIdle(frames: number, longIdleFrames: number, tickMs: number): string {
  if (frames < longIdleFrames || frames === 0) return '-'.repeat(frames)
  const ms = frames * tickMs
  return tickMs > 1 && ms % 1_000 === 0 ? ` ${ms / 1_000}s ` : ` ${ms}ms `
}

function frameUnit(tickMs: number): string {
  return tickMs === 1 ? 'milliseconds' : `ticks of ${tickMs} ms`
}

function markOf(character: string, frame: number, isAnyValue: boolean): MarbleMark {
  const kind = KINDS[character]
  if (kind !== undefined) return { frame, kind: kind as MarbleSign }
  if (isAnyValue || LETTER.test(character)) return { frame, kind: 'next', letter: character }
  throw new DrawingError(
    `"${character}" is not a mark: use a letter, one of "-|#^!", parentheses for a group, or a ` +
      'time such as " 10ms "',
  )
}

function signOf(mark: MarbleMark): string {
  return mark.kind === 'next' ? mark.letter : SIGNS[mark.kind]
}

function groupByFrame(marks: readonly MarbleMark[]): Map<number, MarbleMark[]> {
  const groups = new Map<number, MarbleMark[]>()
  for (const mark of marks) {
    const group = groups.get(mark.frame)
    if (group === undefined) groups.set(mark.frame, [mark])
    else group.push(mark)
  }
  return groups
}

function checkOrder(marks: readonly MarbleMark[]): void {
  const kinds = marks.map((mark) => mark.kind)
  const end = kinds.findIndex((kind) => kind === 'complete' || kind === 'error')
  if (end >= 0 && end < kinds.length - 1)
    throw new DrawingError('there are marks after the end of the lane: | or # must come last')
  const subscription = kinds.filter((kind) => kind === 'subscribe' || kind === 'unsubscribe')
  if (subscription.length === 0) return
  if (subscription.length < kinds.length) {
    throw new DrawingError(
      'a lane must contain either values or a subscription (^ and !), not both',
    )
  }
  if (
    subscription[0] !== 'subscribe' ||
    subscription.slice(1).some((kind) => kind === 'subscribe')
  ) {
    throw new DrawingError('a subscription must be one ^ followed by at most one !')
  }
  if (subscription.length > 2) throw new DrawingError('a subscription can have at most one !')
}
