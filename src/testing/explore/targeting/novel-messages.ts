/** Tells the messages that carry something new from those that repeat, without knowing any field. */
import { isBytes } from '../../../common/base/built-ins.ts'
import { jsonText } from '../../../common/codec/json-message.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SentEvent } from '../../../node/recording/trace-event.ts'
import { messageName } from '../../simulation/envelopes/message-name.ts'

/** A message or an output that its process has not given before. */
export interface NovelMessage {
  /** Its name, with its flags and whether each of its lists is empty. */
  readonly kind: string
  /** Whether it has an object, a list or bytes inside, as entries of a log usually are. */
  readonly hasPayload: boolean
}

/** Returns the kind of a message or an output. */
export function kindOf(msg: unknown): NovelMessage {
  const marks =
    typeof msg === 'object' && msg !== null && !isBytes(msg)
      ? Object.values(msg).map(markOf).join('')
      : ''
  return { kind: `${messageName({ msg })} ${marks}`, hasPayload: marks.includes('+') }
}

function markOf(field: unknown): string {
  if (typeof field === 'boolean') return field ? 'y' : 'n'
  if (typeof field !== 'object' || field === null) return ''
  const size = isBytes(field) ? field.length : Object.keys(field).length
  return size > 0 ? '+' : ''
}

/** Remembers the messages and outputs of each process, to tell novel ones from repeats. */
export class SeenMessages {
  readonly #texts = new Map<Pid, Set<string>>()

  /** Returns undefined if the process has sent or output this value before. */
  note(pid: Pid, value: unknown): NovelMessage | undefined {
    const texts = this.#texts.get(pid) ?? new Set<string>()
    this.#texts.set(pid, texts)
    try {
      return texts.size < texts.add(jsonText(value)).size ? kindOf(value) : undefined
    } catch {
      // An output need not be JSON.
      return undefined
    }
  }

  forget(pid: Pid): void {
    this.#texts.delete(pid)
  }
}

/** So many messages of a kind on one path are heartbeats, even if their intervals vary. */
const BEATS_MAX = 12

/** Notices that a node sends one kind of message again and again, as a leader does. */
export class Heartbeats {
  /** Whether any node has sent heartbeats. */
  areSeen = false
  readonly #times = new Map<string, number[]>()
  /** Until when each node seems to lead: its next heartbeat is due then. */
  readonly #leadsUntilMs = new Map<Pid, number>()
  readonly #beatKinds = new Set<string>()
  readonly #leaderKinds = new Set<string>()

  /** @returns whether the send keeps the interval of the last two of its kind */
  note({ pid, to, msg, atMs }: SentEvent, isAnswer: boolean): boolean {
    const { kind } = kindOf(msg)
    const times = this.#times.get(`${pid} ${to} ${kind}`) ?? []
    this.#times.set(`${pid} ${to} ${kind}`, times)
    const [first = NaN, second = NaN] = times.slice(-2)
    const isRegular = second - first >= 5 && Math.abs(atMs - second - (second - first)) < 0.01
    if (times.push(atMs) >= BEATS_MAX || isRegular) this.areSeen = true
    if (isAnswer) return isRegular
    if (isRegular) {
      this.#beatKinds.add(kind)
      this.#leadsUntilMs.set(pid, 2 * atMs - second)
    } else if (atMs <= (this.#leadsUntilMs.get(pid) ?? -1)) this.#leaderKinds.add(kind)
    return isRegular
  }

  /**
   * Returns whether leaders send this kind between heartbeats: it then has a payload, even if its
   * fields are flat.
   */
  isWork(kind: string): boolean {
    return this.#leaderKinds.has(kind) && !this.#beatKinds.has(kind)
  }
}
