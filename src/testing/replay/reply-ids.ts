/**
 * Addresses each recorded reply to the replayed envelope that it answers.
 *
 * Real timers fire late and virtual ones do not, so a send from a timer can change position in a
 * replay, which shifts all later ids. An envelope is therefore identified by its receiver, its
 * content, and its position among identical envelopes.
 */
import { contentText } from '../../common/codec/json-envelope.ts'
import { isLibraryChannel } from '../../common/model/channel.ts'
import type { MsgId } from '../../common/model/envelope.ts'
import type { NodeTraceEvent, ReceivedEvent, SentEvent } from '../../node/recording/trace-event.ts'
import { isFlow } from './flow-content.ts'

/** An id that no envelope has, so that a reply with it matches no request. */
const NOBODY = Number.MAX_SAFE_INTEGER
/**
 * How much earlier a replayed send must be to explain a timeout. Less is normal lateness of a real
 * timer.
 */
const EARLY_MS = 10

/**
 * The sends of one run, under keys that match between the recording and the replay. Excludes
 * stream, service, topic and presence traffic.
 */
class Sends {
  readonly byKey = new Map<string, SentEvent>()
  readonly #keys = new Map<string, string>()
  readonly #counts = new Map<string, number>()

  add(event: NodeTraceEvent): void {
    if (event.type !== 'sent' || isFlow(event)) return
    // Ignore headers, because they may contain a trace context, which a replay cannot reproduce.
    const content = `${event.to} ${messageKey({ ...event, headers: undefined })}`
    const rank = this.#counts.get(content) ?? 0
    this.#counts.set(content, rank + 1)
    this.byKey.set(`${rank} ${content}`, event)
    this.#keys.set(`${event.to} ${event.msgId}`, `${rank} ${content}`)
  }

  /** Returns the key of the latest send whose id matches the reply's `re`. */
  keyOf({ from, re }: ReceivedEvent): string | undefined {
    return this.#keys.get(`${from} ${re}`)
  }
}

/** Matches the sends of a recording with those of its replay, event by event. */
export class ReplyIds {
  readonly #recorded = new Sends()
  readonly #replayed = new Sends()
  /**
   * All recorded sends, including future ones, because a replayed send may precede its counterpart.
   */
  readonly #all = new Sends()
  readonly #trace: readonly NodeTraceEvent[]
  #read = 0
  /**
   * The keys of the recorded requests that had no replayed counterpart when their reply was due.
   * The value is whether another replayed send had the same id.
   */
  readonly #unmatched = new Map<string, boolean>()
  #late = 0

  /** @param trace the growing trace of the replay */
  constructor(recording: readonly NodeTraceEvent[], trace: readonly NodeTraceEvent[]) {
    for (const event of recording) this.#all.add(event)
    this.#trace = trace
  }

  /** Explanations of why some requests did not receive their replies. */
  get reasons(): string[] {
    this.#readTrace()
    // Exclude a request that the replay never sent, unless another send took its id.
    // `sends.missing` already lists such requests.
    const { length } = [...this.#unmatched].filter(
      ([key, wasTaken]) => wasTaken || this.#replayed.byKey.has(key),
    )
    const unmatched =
      `${length} of the recorded replies may have missed their request, ` +
      'because the replay sent it after the reply, or with other content'
    const late =
      `${this.#late} of the recorded replies came after their request had ended, ` +
      'because the replay sent it earlier than the recorded node did'
    return [...(length > 0 ? [unmatched] : []), ...(this.#late > 0 ? [late] : [])]
  }

  /** Tracks a recorded event. */
  pass(event: NodeTraceEvent): void {
    this.#recorded.add(event)
  }

  /**
   * Sends a recorded reply.
   *
   * @param send sends the reply with the given `re`, and returns whether it was too late for its
   *   request
   */
  reply(event: ReceivedEvent, send: (re: MsgId | undefined) => boolean): void {
    this.#readTrace()
    const key = this.#recorded.keyOf(event)
    // Keep the recorded `re` if the recording has dropped the request, or never had one.
    if (key === undefined) return void send(event.re)
    const [recorded, replayed] = [this.#recorded.byKey.get(key), this.#replayed.byKey.get(key)]
    if (recorded !== undefined && replayed !== undefined) {
      if (send(replayed.msgId) && recorded.atMs - replayed.atMs >= EARLY_MS) this.#late++
      return
    }
    // A request that contains a time or a random number may have no identical counterpart, but
    // still have its recorded id. Use that id, unless it belongs to the counterpart of another
    // send.
    const other = this.#replayed.keyOf(event)
    const isOfOther = other !== undefined && this.#all.byKey.has(other)
    this.#unmatched.set(key, other !== undefined)
    send(isOfOther ? NOBODY : event.re)
  }

  #readTrace(): void {
    for (const event of this.#trace.slice(this.#read)) this.#replayed.add(event)
    this.#read = this.#trace.length
  }
}

/** Returns a key that is equal for envelopes with the same channel, `re` and content. */
export function messageKey(event: ReceivedEvent | SentEvent): string {
  return `${userChannelOf(event) ?? ''} ${event.re ?? ''} ${contentText(event)}`
}

/**
 * Returns an envelope's channel, ignoring the library's own channels. A recording of 0.2.0 has
 * the library's envelopes on the main link.
 */
export function userChannelOf({ channel }: ReceivedEvent | SentEvent): string | undefined {
  return isLibraryChannel(channel) ? undefined : channel
}
