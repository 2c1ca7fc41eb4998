/** Timelines: events in several lanes, drawn as marbles with a legend. */

/** Maximum number of idle frames drawn as dashes. A longer gap is written as a time. */
const IDLE_FRAMES_MAX = 3
/** The width of the brackets around a group. */
const BRACKETS_WIDTH = 2
const LETTERS = [...'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789']

/** An event in a lane. */
export interface TimelineMark {
  readonly atMs: number
  readonly lane: string
  /**
   * The legend text for its letter. Within a segment, marks with the same meaning share a letter.
   */
  readonly meaning: string
  /** A sign to draw instead of a letter. It is not listed in the legend. */
  readonly sign?: '|' | '#' | '^' | '!' | '*'
}

/** The layout of a timeline. */
export interface TimelineLayout {
  /** The names of the lanes, from top to bottom. */
  readonly lanes: readonly string[]
  /** The time of the first column. */
  readonly fromMs: number
  /** The maximum width. A longer timeline wraps into further segments. Default: unlimited. */
  readonly columns?: number
  /**
   * Whether letters keep their meaning across segments, so that each legend lists only new ones.
   * When the letters run out, numbers such as `[105]` are used.
   */
  readonly keepsLetters?: boolean
  /** Characters to use as letters when the usual ones are taken. */
  readonly moreLetters?: string
}

/** A part of a timeline that fits the width, with its own legend. */
class TimelineSegment {
  readonly fromMs: number
  readonly lines: Map<string, string>
  readonly #alphabet: readonly string[]
  readonly #letters: Map<string, string>
  /** The number of letters inherited from earlier segments, whose legends already list them. */
  readonly #inherited: number

  /** @param previous the segment whose letters stay valid */
  constructor(
    { lanes, moreLetters = '' }: TimelineLayout,
    fromMs: number,
    previous?: TimelineSegment,
  ) {
    this.#alphabet = [...LETTERS, ...moreLetters]
    this.#letters = new Map(previous && previous.#letters)
    this.#inherited = this.#letters.size
    this.fromMs = fromMs
    this.lines = new Map(lanes.map((lane) => [lane, '']))
  }

  get width(): number {
    return Math.max(0, ...[...this.lines.values()].map((line) => line.length))
  }

  get legend(): readonly string[] {
    return [...this.#letters]
      .slice(this.#inherited)
      .map(([meaning, letter]) => `${letter} = ${meaning}`)
  }

  /** Returns whether there are enough free letters for the marks. */
  hasLettersFor(marks: readonly TimelineMark[]): boolean {
    const unassigned = new Set(
      marks.filter(({ sign }) => sign === undefined).map(({ meaning }) => meaning),
    )
    for (const meaning of this.#letters.keys()) unassigned.delete(meaning)
    return this.#letters.size + unassigned.size <= this.#alphabet.length
  }

  /** Assigns letters in order of time. */
  assignLetters(marks: readonly TimelineMark[]): void {
    for (const { meaning, sign } of marks) if (sign === undefined) this.#letter(meaning)
  }

  append(cellOf: (lane: string) => string): void {
    const cells = [...this.lines.keys()].map((lane) => [lane, cellOf(lane)] as const)
    const width = Math.max(...cells.map(([, cell]) => cell.length))
    for (const [lane, cell] of cells) {
      this.lines.set(lane, `${this.lines.get(lane)}${cell.padEnd(width)}`)
    }
  }

  /** Returns the text for one lane's marks in one millisecond. */
  cell(marks: readonly TimelineMark[]): string {
    const signs = marks.map(({ meaning, sign }) => sign ?? this.#letter(meaning)).join('')
    if (signs === '') return '-'
    return marks.length === 1 ? signs : `(${signs})`
  }

  /**
   * Returns the columns needed for one millisecond's marks, if each new label is `labelWidth` wide.
   */
  widthOf(marks: readonly TimelineMark[], labelWidth: number): number {
    const widths = [...this.lines.keys()].map((lane) => {
      const labels = marks
        .filter((mark) => mark.lane === lane)
        .map(({ meaning, sign }) => sign ?? this.#letters.get(meaning) ?? ' '.repeat(labelWidth))
      return labels.join('').length + (labels.length > 1 ? BRACKETS_WIDTH : 0)
    })
    return Math.max(1, ...widths)
  }

  labelAt(index: number): string {
    return this.#alphabet[index] ?? `[${index + 1}]`
  }

  #letter(meaning: string): string {
    const letter = this.#letters.get(meaning) ?? this.labelAt(this.#letters.size)
    this.#letters.set(meaning, letter)
    return letter
  }
}

/**
 * Renders a timeline in the marble syntax of network lanes: a character is a millisecond, blanks
 * take no time, `(ab)` is one millisecond, and ` 250ms ` is idle time. A legend follows each
 * segment.
 *
 * @param marks in order of time
 * @returns the lines
 */
export function renderTimeline(
  marks: readonly TimelineMark[],
  layout: TimelineLayout,
): readonly string[] {
  const { lanes, fromMs, columns = Infinity, keepsLetters = false } = layout
  const nameWidth = Math.max(...lanes.map(({ length }) => length)) + 1
  let nextMs = Math.floor(fromMs)
  let segment = new TimelineSegment(layout, nextMs)
  const segments = [segment]
  const meanings = new Set(marks.flatMap(({ meaning, sign }) => (sign ? [] : meaning)))
  const labelWidth = keepsLetters ? segment.labelAt(Math.max(0, meanings.size - 1)).length : 1
  const labelsMax = Math.floor((columns - nameWidth - BRACKETS_WIDTH) / labelWidth)
  const marksMax = Math.max(1, Math.min(LETTERS.length, labelsMax))
  for (const [atMs, moment] of groupByMillisecond(marks)) {
    // A millisecond with too many marks for one segment continues in the next one.
    for (let offset = 0; offset < moment.length; offset += marksMax) {
      const part = moment.slice(offset, offset + marksMax)
      const idleText = renderIdle(atMs - nextMs)
      const columnsLeft = columns - nameWidth - segment.width - idleText.length
      const fits =
        segment.widthOf(part, labelWidth) <= columnsLeft &&
        (keepsLetters || segment.hasLettersFor(part))
      if (offset > 0 || (segment.width > 0 && !fits)) {
        segment = new TimelineSegment(
          layout,
          offset > 0 ? atMs : nextMs,
          keepsLetters ? segment : undefined,
        )
        segments.push(segment)
      }
      segment.assignLetters(part)
      segment.append(() => idleText)
      segment.append((lane) => segment.cell(part.filter((mark) => mark.lane === lane)))
      nextMs = atMs + 1
    }
  }
  return segments.flatMap(({ lines, legend, fromMs: startMs }, index) => [
    ...(index === 0 ? [] : ['', `from ${startMs}ms on:`]),
    ...[...lines].map(([lane, line]) => `${lane.padEnd(nameWidth)}${line}`.trimEnd()),
    ...legend,
  ])
}

function groupByMillisecond(
  marks: readonly TimelineMark[],
): ReadonlyMap<number, readonly TimelineMark[]> {
  const moments = new Map<number, TimelineMark[]>()
  for (const mark of marks) {
    const atMs = Math.floor(mark.atMs)
    const moment = moments.get(atMs)
    if (moment === undefined) moments.set(atMs, [mark])
    else moment.push(mark)
  }
  return moments
}

function renderIdle(frames: number): string {
  if (frames <= 0) return ''
  if (frames <= IDLE_FRAMES_MAX) return '-'.repeat(frames)
  return frames % 1_000 === 0 ? ` ${frames / 1_000}s ` : ` ${frames}ms `
}
