/**
 * Draws messages as arrows, from the sender's outbox to the receivers' inboxes or to a dead letter.
 */
import { MARBLE_RADIUS } from './lane.ts'
import { element, px } from './text.ts'

/** A marble with its position in the picture. */
export interface PlacedMarble {
  /** The name of its lane, such as `inbox2`. */
  readonly lane: string
  readonly letter: string
  readonly frame: number
  readonly x: number
  readonly y: number
}

/** A sent message, with the marble at which it was delivered or became a dead letter. */
export interface Message {
  readonly from: PlacedMarble
  readonly to: PlacedMarble
  readonly isDead: boolean
}

/** Maximum number of arrows per picture. More would be unreadable, so none are drawn. */
const MESSAGES_MAX = 12
const GAP = 3
const HEAD = { length: 8, halfWidth: 4 }
/**
 * The sideways bends that an arrow tries in order to avoid other marbles, in pixels. Earlier ones
 * are preferred.
 */
const BENDS = [0, 14, -14, 28, -28, 42, -42, 60, -60, 80, -80, 100, -100]
/**
 * Fallback curves start steeply, and then level off at a knee. `KNEES` are its positions as
 * fractions of the horizontal distance, and `KNEE_DEPTH` as a fraction of the vertical one.
 */
const KNEES = [0.3, 0.2, 0.1]
const KNEE_DEPTH = 0.85
const SAMPLES = 24
const CLEARANCE = MARBLE_RADIUS + 2

/**
 * Pairs each inbox or dead-letter marble with the outbox marble that sent the message. A message
 * has the same letter in the outbox and the inbox.
 * @param nameOfDead maps a letter on a `deadN` lane to its message's letter, such as `a` in
 *   `a to 2: expired, not-delivered`
 */
export function messagesOf(
  marbles: readonly PlacedMarble[],
  nameOfDead: (letter: string) => string | undefined,
): readonly Message[] {
  const sent = marbles.filter(({ lane }) => /^outbox\d+(\.|$)/.test(lane))
  const sendOf = (
    letter: string | undefined,
    to: PlacedMarble,
    pid?: string,
  ): readonly Message[] => {
    const candidates = sent.filter((one) => {
      return (
        one.letter === letter &&
        one.frame <= to.frame &&
        (pid === undefined || one.lane.split('.')[0] === `outbox${pid}`)
      )
    })
    const from = candidates.toSorted((a, b) => a.frame - b.frame).at(-1)
    return from === undefined ? [] : [{ from, to, isDead: pid !== undefined }]
  }
  return marbles.flatMap((marble) => {
    const [, kind, pid] = /^(inbox|dead)(\d+)(\.|$)/.exec(marble.lane) ?? []
    if (kind === 'inbox') return sendOf(marble.letter, marble)
    return kind === 'dead' ? sendOf(nameOfDead(marble.letter), marble, pid) : []
  })
}

/**
 * Draws an arrow for each message, bending around other marbles. Draws none if there are too many.
 * @param leftX the left limit for bends
 */
export function renderArrows(
  messages: readonly Message[],
  marbles: readonly PlacedMarble[],
  leftX: number,
): readonly string[] {
  if (messages.length > MESSAGES_MAX) return []
  return messages.map((message) => {
    const others = marbles.filter((one) => one !== message.from && one !== message.to)
    const curves = [
      ...BENDS.map((bend) => curveOf(message, bentControl(message, bend, leftX))),
      ...KNEES.map((part) => curveOf(message, kneeControl(message, part))),
    ]
    const faults = (curve: Curve): number => {
      const points = pointsOf(curve)
      const hits = others.filter((one) =>
        points.some(([x, y]) => Math.hypot(x - one.x, y - one.y) < CLEARANCE),
      )
      return hits.length + (points.some((point) => isBeyond(point, message)) ? 1 : 0)
    }
    const counts = curves.map(faults)
    const best = curves[counts.indexOf(Math.min(...counts))]
    return best === undefined ? '' : renderArrow(best, message.isDead)
  })
}

/**
 * Returns whether a point overshoots the two lanes that an arrow connects, which would be
 * misleading.
 */
function isBeyond([, y]: Point, { from, to }: Message): boolean {
  return y < Math.min(from.y, to.y) - CLEARANCE / 2 || y > Math.max(from.y, to.y) + CLEARANCE / 2
}

type Point = readonly [x: number, y: number]

/** A quadratic Bézier curve. */
interface Curve {
  readonly start: Point
  readonly control: Point
  readonly end: Point
}

/** Returns the control point of a curve that bends to one side. */
function bentControl({ from, to }: Message, bend: number, leftX: number): Point {
  const [dx, dy] = [to.x - from.x, to.y - from.y]
  const length = Math.max(Math.hypot(dx, dy), 1)
  return [
    Math.max((from.x + to.x) / 2 - (dy / length) * bend, leftX),
    (from.y + to.y) / 2 + (dx / length) * bend,
  ]
}

/**
 * Returns the control point of a curve that starts steeply, and ends almost parallel to the target
 * lane.
 */
function kneeControl({ from, to }: Message, part: number): Point {
  return [from.x + (to.x - from.x) * part, from.y + (to.y - from.y) * KNEE_DEPTH]
}

function curveOf({ from, to }: Message, control: Point): Curve {
  return {
    start: towards([from.x, from.y], control, MARBLE_RADIUS + GAP - 2),
    control,
    end: towards([to.x, to.y], control, MARBLE_RADIUS + GAP),
  }
}

function towards([x, y]: Point, [toX, toY]: Point, distance: number): Point {
  const length = Math.max(Math.hypot(toX - x, toY - y), 1)
  return [x + ((toX - x) / length) * distance, y + ((toY - y) / length) * distance]
}

function pointsOf({ start, control, end }: Curve): readonly Point[] {
  return Array.from({ length: SAMPLES + 1 }, (_, index): Point => {
    const at = index / SAMPLES
    const mix = (axis: 0 | 1): number =>
      (1 - at) ** 2 * start[axis] + 2 * at * (1 - at) * control[axis] + at ** 2 * end[axis]
    return [mix(0), mix(1)]
  })
}

function renderArrow({ start, control, end }: Curve, isDead: boolean): string {
  const neck = towards(end, control, HEAD.length)
  const [ux, uy] = [(end[0] - neck[0]) / HEAD.length, (end[1] - neck[1]) / HEAD.length]
  const at = ([x, y]: Point): string => `${px(x)} ${px(y)}`
  const side = (sign: number): string => {
    const reach = HEAD.halfWidth * sign
    return at([neck[0] - uy * reach, neck[1] + ux * reach])
  }
  const line = `M${at(start)}Q${at(control)} ${at(neck)}`
  const head = `M${at(end)}L${side(1)}L${side(-1)}z`
  return (
    element('path', { d: line, class: isDead ? 'u ud' : 'u' }) +
    element('path', { d: head, class: 'uh' })
  )
}
