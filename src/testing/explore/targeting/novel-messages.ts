/**
 * Distinguishes novel messages from repeats such as heartbeats, without relying on specific fields.
 */
import { isBytes } from '../../../common/base/built-ins.ts'
import { jsonText } from '../../../common/codec/json-message.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SentEvent } from '../../../node/recording/trace-event.ts'
import { messageName } from '../../simulation/envelopes/message-name.ts'

/** A message or output that its process has not produced before. */
export interface NovelMessage {
  /** The message name, plus its boolean fields and markers for its non-empty lists and objects. */
  readonly kind: string
  /** Whether the message contains a non-empty object, list or bytes, as log entries usually do. */
  readonly hasPayload: boolean
}

/** Classifies a message or an output by its name and shape. */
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

/** Remembers the messages and outputs of each process, to detect repeats. */
export class SeenMessages {
  readonly #texts = new Map<Pid, Set<string>>()

  /**
   * Records a value, and returns its classification. Returns undefined if the process has sent or
   * output it before.
   */
  note(pid: Pid, value: unknown): NovelMessage | undefined {
    const texts = this.#texts.get(pid) ?? new Set<string>()
    this.#texts.set(pid, texts)
    try {
      return texts.size < texts.add(jsonText(value)).size ? kindOf(value) : undefined
    } catch {
      // Treat an output that is not serializable as a repeat.
      return undefined
    }
  }

  forget(pid: Pid): void {
    this.#texts.delete(pid)
  }
}

/**
 * Number of messages of one kind on one path after which they are taken for heartbeats, even at
 * irregular intervals.
 */
const BEATS_MAX = 12

/** Detects heartbeats: one kind of message that a node sends repeatedly, as a leader does. */
export class Heartbeats {
  /** Whether any node has sent heartbeats. */
  areSeen = false
  readonly #times = new Map<string, number[]>()
  /** Maps each apparent leader to the time at which its next heartbeat is due. */
  readonly #leadsUntilMs = new Map<Pid, number>()
  readonly #beatKinds = new Set<string>()
  readonly #leaderKinds = new Set<string>()

  /**
   * Records a send.
   * @returns whether it is periodic: its kind has had the same interval of at least 5 ms twice in a
   *   row on this path
   */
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
   * Returns whether leaders send this kind of message between heartbeats. If so, it is assumed to
   * carry a payload, even without nested fields.
   */
  isWork(kind: string): boolean {
    return this.#leaderKinds.has(kind) && !this.#beatKinds.has(kind)
  }
}
