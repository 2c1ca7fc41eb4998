/**
 * All attacks. Each has a name, a letter for its kind, and what it does; `run(attacker)` is repeated
 * until the time is over.
 *
 * - `finding`: what it broke before it was closed;
 * - `abortsLibzmq`: the decision that accepts what it does without keys, or by a member;
 * - `counts`: it counts its `tries`, so that a run may take a number of them;
 * - `talks`: the victim sends to the attacker;
 * - `admits`: the victim has the option `admit`, which refuses;
 * - `descriptors`, `heapMb`: the limits of the victim;
 * - `roles`: who runs it, of `outsider` and `member`, where all attacks run (default: a member);
 * - `secondsMax`: what it does has happened by then;
 * - `ends`: how the victim is ended halfway, `close` or a signal;
 * - `restarts`: the honest peer is started again, and only when it is connected is judged;
 * - `records`: the attacker gets the bytes of the honest caller;
 * - `cuts`: the line of the honest peer is cut again and again.
 */
import { ACKS } from './rows/acks.js'
import { BOMBS } from './rows/bombs.js'
import { CONNECTIONS } from './rows/connections.js'
import { FLOODS } from './rows/floods.js'
import { MUTATIONS } from './rows/mutations.js'
import { PARTS } from './rows/parts.js'
import { QUESTIONS } from './rows/questions.js'
import { SHORTAGES } from './rows/shortages.js'
import { SPOOFS } from './rows/spoofs.js'
import { UNREAD } from './rows/unread.js'

const ROWS = [
  ...[...CONNECTIONS, ...PARTS, ...MUTATIONS, ...FLOODS, ...SPOOFS],
  ...[...BOMBS, ...ACKS, ...UNREAD, ...SHORTAGES, ...QUESTIONS],
]

/** Those that broke something first, in the order of severity. */
export const ATTACKS = ROWS.toSorted(
  (one, other) => (one.finding ?? 'Z').localeCompare(other.finding ?? 'Z') || 0,
)

/** Returns who runs an attack with keys: further runs would do the same again. */
export function rolesOf({ roles = ['member'] }) {
  return roles
}

/** Returns an attack; undefined for another name. */
export function attackNamed(name) {
  return ATTACKS.find((attack) => attack.name === name)
}
