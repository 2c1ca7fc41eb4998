/** Draws the rows of a failure as a sequence diagram, with a column for each node. */
import { truncate } from '../../../common/base/describe-value.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { element, escapeXml, px, textAt } from '../../marbles/svg/text.ts'
import { nodeClass } from '../../marbles/svg/theme.ts'
import { parseFault } from '../../simulation/faults/fault-syntax.ts'
import { type Row, timeText } from './page-rows.ts'

/** Width of the left margin, which holds the timestamps. */
const GUTTER = 64
const WIDTH_MIN = 900
const COLUMN_MIN = 130
const ROW_HEIGHT = 22
/** The height of a minor row, such as a timer or an unlabeled arrival. */
const THIN_HEIGHT = 13
/** The width of a character of a label. */
const CHARACTER = 7.3
/** Minimum time between two rows that is marked as a gap. */
const PAUSE_MS = 20

/** Renders two SVGs of equal width: the sticky column headers, and the diagram. */
export function renderSequence(
  rows: readonly Row[],
  peers: number,
): { readonly heads: string; readonly body: string; readonly width: number } {
  const width = Math.max(WIDTH_MIN, GUTTER + peers * COLUMN_MIN)
  const xOf = (pid: Pid): number => GUTTER + ((width - GUTTER) / peers) * (pid - 0.5)
  const pids = Array.from({ length: peers }, (_, index) => index + 1)
  const ys = new Map<Row, number>()
  const pauses: string[] = []
  let height = 6
  for (const [at, row] of rows.entries()) {
    const gapMs = row.atMs - (rows[at - 1]?.atMs ?? 0)
    if (gapMs >= PAUSE_MS) {
      pauses.push(element('path', { class: 'gap', d: `M${GUTTER} ${height + 9}H${width - 8}` }))
      pauses.push(textAt(GUTTER - 8, height + 13, `+${Math.round(gapMs)}`, 'time later'))
      height += 18
    }
    ys.set(row, height + heightOf(row) / 2)
    height += heightOf(row)
  }
  const yOf = (row: Row): number => ys.get(row) as number
  const lines = pids.map((pid) =>
    element('path', { class: 'life', d: `M${px(xOf(pid))} 0V${height}` }),
  )
  const arrows = rows.map((row, at) => (row.source === undefined ? '' : arrowOf(row, at, xOf, yOf)))
  const steps = rows.map((row, at) => {
    const y = yOf(row)
    const time = timeText(row.atMs)
    const isNewTime = at === 0 || timeText((rows[at - 1] as Row).atMs) !== time
    return (
      `<g class="step ${row.kind}" data-step="${at}">` +
      element('rect', {
        class: 'band',
        x: 2,
        y: y - heightOf(row) / 2,
        width: width - 4,
        height: heightOf(row),
        rx: 4,
      }) +
      (isNewTime ? textAt(GUTTER - 8, y + 4, time, 'time') : '') +
      row.pids.map((pid) => markOf(row, xOf(pid), y, pid)).join('') +
      labelOf(row, row.pids[0] === undefined ? GUTTER : endX(row, xOf), y, width) +
      '</g>'
    )
  })
  const heads = pids.map(
    (pid) =>
      element('circle', { class: nodeClass(pid), cx: xOf(pid), cy: 18, r: 6 }) +
      textAt(xOf(pid) + 12, 23, `node ${pid}`, 'head'),
  )
  const svg = (parts: readonly string[], svgHeight: number, attributes: string): string =>
    `<svg viewBox="0 0 ${width} ${svgHeight}" ${attributes}>${parts.join('\n')}</svg>`
  return {
    width,
    heads: svg([textAt(GUTTER - 8, 23, 'ms', 'time'), ...heads], 36, 'id="heads"'),
    body: svg(
      [...outagesOf(rows, xOf, yOf, height), ...lines, ...pauses, ...arrows, ...steps],
      height + 8,
      'id="diagram" aria-label="Sequence diagram"',
    ),
  }
}

function heightOf({ kind, label }: Row): number {
  return kind === 'timer' || kind === 'hit' || label.join('') === '' ? THIN_HEIGHT : ROW_HEIGHT
}

/**
 * Returns the x position of a row's mark. The arrow of an envelope fault ends short of the
 * receiver.
 */
function endX({ kind, pids: [pid = 1], source }: Row, xOf: (pid: Pid) => number): number {
  return (
    xOf(pid) + (kind === 'hit' ? 26 * (Math.sign(xOf(source?.pids[0] ?? pid) - xOf(pid)) || 1) : 0)
  )
}

function arrowOf(
  row: Row,
  at: number,
  xOf: (pid: Pid) => number,
  yOf: (row: Row) => number,
): string {
  const source = row.source as Row
  const from = source.pids[0] as Pid
  const [x1, y1, x2, y2] = [xOf(from), yOf(source), endX(row, xOf), yOf(row)]
  const isLoop = from === row.pids[0]
  // Bend the arrow so that it passes below the label of its send.
  const [bendX, bendY] = isLoop
    ? [x1 - 36, (y1 + y2) / 2]
    : [x1 + (x2 - x1) * 0.08, Math.min(y2, y1 + 20)]
  const degrees = (Math.atan2(y2 - bendY, x2 - bendX) * 180) / Math.PI
  const end =
    row.kind === 'hit'
      ? element('path', { class: 'cross', d: `M${px(x2 - 4)} ${px(y2 - 4)}l8 8m0 -8l-8 8` })
      : element('path', {
          class: 'tip',
          d: 'M-3 0l-9 -4v8z',
          transform: `translate(${px(x2)} ${px(y2)}) rotate(${px(degrees)})`,
        })
  const line = element('path', {
    class: 'line',
    d: `M${px(x1)} ${px(y1)}Q${px(bendX)} ${px(bendY)} ${px(x2)} ${px(y2)}`,
  })
  return `<g class="arrow ${row.kind} ${nodeClass(from)}" data-arrow="${at}">${line}${end}</g>`
}

function markOf({ kind }: Row, x: number, y: number, pid: Pid): string {
  if (kind === 'hit') return ''
  if (kind === 'send' || kind === 'receive' || kind === 'timer')
    return element('circle', {
      class: `dot ${nodeClass(pid)}`,
      cx: x,
      cy: y,
      r: kind === 'send' ? 4.5 : 3,
    })
  return element('rect', { class: 'mark', x: x - 5, y: y - 5, width: 10, height: 10, rx: 2 })
}

/**
 * Renders a row's label beside its mark. It normally goes on the right, unless it does not fit and
 * the left has more room.
 */
function labelOf(
  { kind, label: [name, rest], source, pids }: Row,
  x: number,
  y: number,
  width: number,
): string {
  if (name + rest === '') return ''
  const [right, left] = [(width - x - 20) / CHARACTER, (x - GUTTER - 12) / CHARACTER]
  const length = name.length + rest.length + 1
  const isLeft =
    kind === 'hit' ? Number(source?.pids[0]) > Number(pids[0]) : length > right && left > right
  const room = Math.floor(isLeft ? left : right)
  const shown = truncate(name, room)
  const tail = room - shown.length > 2 ? truncate(rest, room - shown.length - 1) : ''
  // Put the label of an envelope fault beyond the receiver's lifeline.
  const offset = kind === 'hit' ? 34 : 12
  return (
    `<text x="${px(isLeft ? x - offset : x + offset)}" y="${px(y + 4)}" class="label${isLeft ? ' left' : ''}">` +
    `<tspan class="name">${escapeXml(shown)}</tspan>${shown && tail ? ' ' : ''}${escapeXml(tail)}</text>`
  )
}

/** Returns, for each row, the nodes that are `down`, `paused` or `isolated`. */
export function conditionsOf(rows: readonly Row[]): readonly Readonly<Record<Pid, string>>[] {
  const processes: Record<Pid, string> = {}
  let isolated: Record<Pid, string> = {}
  return rows.map(({ kind, fault: text }) => {
    for (const fault of kind === 'fault' && text ? text.split(';').flatMap(parseFault) : []) {
      if (fault.type === 'heal') isolated = {}
      else if (fault.type === 'isolate')
        isolated = Object.fromEntries(fault.pids.map((pid) => [pid, 'isolated']))
      else if (fault.type === 'crash' || fault.type === 'power-off') processes[fault.pid] = 'down'
      else if (fault.type === 'pause') processes[fault.pid] = 'paused'
      else if (fault.type === 'restart' || fault.type === 'resume') delete processes[fault.pid]
    }
    return { ...isolated, ...processes }
  })
}

/** Shades the column of a node while it is down, paused or isolated. */
function outagesOf(
  rows: readonly Row[],
  xOf: (pid: Pid) => number,
  yOf: (row: Row) => number,
  height: number,
): readonly string[] {
  const conditions = conditionsOf(rows)
  return conditions.flatMap((now, at) =>
    Object.entries(now).flatMap(([key, condition]) => {
      const pid = Number(key)
      if (conditions[at - 1]?.[pid] === condition) return []
      const end =
        rows[conditions.findIndex((later, index) => index > at && later[pid] !== condition)]
      const y = yOf(rows[at] as Row)
      const box = { x: xOf(pid) - 14, y, width: 28, height: (end ? yOf(end) : height) - y, rx: 6 }
      return element('rect', { class: `outage ${condition}`, ...box })
    }),
  )
}
