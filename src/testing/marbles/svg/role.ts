/** Determines each marble's role, which sets its shape and color. */
import { NETWORK_LANE } from './network.ts'
import type { MarbleTest } from '../marble-test.ts'
import { renderNotation } from '../notation.ts'

/**
 * What a marble stands for:
 *
 * - `value`: a value of the application, a circle in the color of its letter
 * - `up`, `down`, `waiting`: a state of a link or a peer, a rounded square in green, red or amber
 * - `dead`: a dead letter, or a dropped, rejected or failed value: a grey circle with a cross
 * - `failure`: an envelope with an error reply, a red circle
 * - `frame`: a frame of the protocol, a square in indigo
 * - `error`: an error that is drawn as a value, a cross
 * - `node 3`: node 3 becomes the leader, a circle in the color of that node
 * - `no node`: there is no leader, a white circle
 */
export type MarbleRole =
  | 'value'
  | 'up'
  | 'down'
  | 'waiting'
  | 'dead'
  | 'failure'
  | 'frame'
  | 'error'
  | 'no node'
  | `node ${number}`

/** The roles for link states, and for the verdicts of a failure detector. */
const STATES: Readonly<Record<string, MarbleRole>> = {
  up: 'up',
  down: 'down',
  connecting: 'waiting',
  unresponsive: 'waiting',
  alive: 'up',
  suspect: 'waiting',
}
/**
 * Matches a state, as in `2 up`, `link to 2 up`, `{2:down}`, `3 is a suspect` or
 * `{pid:3,phi:6.5,verdict:suspect}`.
 */
const STATE =
  /^(?:(?:\d[\d, ]*|link|link to \d+) (?:is (?:a )?)?|\{\d+:|\{pid:\d+,phi:[^,]+,verdict:)(\w+)\b/
const LEADER = /^(?:node (\d+) leads|no leader)\b/
/** Matches an error reply, such as `2: error {…}` or `reply from 2: error {…}`. */
const ERROR_REPLY = /^(?:(?:reply )?(?:to|from) )?\d[^:]*: error \{/
const DEAD_LETTER = /^dead letter to \d+: /
/** Matches the names of lanes with discarded or failed envelopes and values. */
const DEAD_LANE = /^(?:dead\d*|dropped|rejected|failed)$/

/** The letter of a failed receipt on the `receipts` lane. */
const FAILED_RECEIPT = 'x'

/** Returns a function that gives the role of a letter on a lane. */
export function rolesOf(test: MarbleTest): (lane: string, letter: string) => MarbleRole {
  const texts = new Map(
    [...test.given.definitions, ...test.expected.definitions].map(({ letter, value }) => {
      return [letter, renderNotation(value).replaceAll('"', '')] as const
    }),
  )
  return (lane, letter) => {
    if (DEAD_LANE.test(lane)) return 'dead'
    if (/^frames\d*$/.test(lane)) return 'frame'
    if (lane === 'receipts' && letter === FAILED_RECEIPT) return 'error'
    const text = texts.get(letter) ?? ''
    const leader = LEADER.exec(text)
    if (leader !== null) return leader[1] === undefined ? 'no node' : `node ${Number(leader[1])}`
    if (DEAD_LETTER.test(text)) return 'dead'
    if (ERROR_REPLY.test(text)) return 'failure'
    const [, state = ''] = STATE.exec(text) ?? []
    return STATES[state] ?? 'value'
  }
}

/**
 * Returns a function that gives a letter's role in the legend. It is `value` if the letter has
 * different roles on different lanes.
 */
export function legendRolesOf(test: MarbleTest): (letter: string) => MarbleRole {
  const roleOf = rolesOf(test)
  const roles = new Map<string, Set<MarbleRole>>()
  for (const { name, drawing } of [...test.given.lanes, ...test.expected.lanes]) {
    if (name === NETWORK_LANE) continue
    for (const mark of drawing.marks) {
      if (mark.kind !== 'next') continue
      const known = roles.get(mark.letter) ?? new Set<MarbleRole>()
      roles.set(mark.letter, known.add(roleOf(name, mark.letter)))
    }
  }
  return (letter) => {
    const [role = 'value', ...others] = roles.get(letter) ?? []
    return others.length === 0 ? role : 'value'
  }
}
