/**
 * Addresses each recorded reply to the replayed envelope that it answers.
 *
 * A real timer is late and a virtual one is not, so a timer's send takes another place in a replay,
 * and all later ids shift. An envelope is therefore known by its receiver, its content, and its rank
 * among the equal ones.
 */
import { contentText } from '../../common/codec/json-envelope.ts'
import { isLibraryChannel } from '../../common/model/channel.ts'
import type { MsgId } from '../../common/model/envelope.ts'
import type { NodeTraceEvent, ReceivedEvent, SentEvent } from '../../node/recording/trace-event.ts'
import { isFlow } from './flow-content.ts'

/** No envelope has this id, so a reply with it reaches no request. */
const NOBODY = Number.MAX_SAFE_INTEGER
/** A send that is earlier by less than this, a usual delay of a real timer, explains no timeout. */
const EARLY_MS = 10

/** The sends of one run so far, each under a key that its counterpart in the other run has too. */
class Sends {
  readonly byKey = new Map<string, SentEvent>()
  readonly #keys = new Map<string, string>()
  readonly #counts = new Map<string, number>()

  add(event: NodeTraceEvent): void {
    if (event.type !== 'sent' || isFlow(event)) return
    // Headers may have the context of a trace, which no replay repeats.
    const content = `${event.to} ${messageKey({ ...event, headers: undefined })}`
    const rank = this.#counts.get(content) ?? 0
    this.#counts.set(content, rank + 1)
    this.byKey.set(`${rank} ${content}`, event)
    this.#keys.set(`${event.to} ${event.msgId}`, `${rank} ${content}`)
  }

  /** Returns the key of the latest send that has the id which a reply names. */
  keyOf({ from, re }: ReceivedEvent): string | undefined {
    return this.#keys.get(`${from} ${re}`)
  }
}

/** Follows a recording and its replay, event by event. */
export class ReplyIds {
  readonly #recorded = new Sends()
  readonly #replayed = new Sends()
  /** All recorded sends: a replayed one may be ahead of its counterpart. */
  readonly #all = new Sends()
  readonly #trace: readonly NodeTraceEvent[]
  #read = 0
  /** The sends whose replies came first, each with whether another send had its id. */
  readonly #unmatched = new Map<string, boolean>()
  #late = 0

  /** @param trace the growing trace of the replay */
  constructor(recording: readonly NodeTraceEvent[], trace: readonly NodeTraceEvent[]) {
    for (const event of recording) this.#all.add(event)
    this.#trace = trace
  }

  /** Why some requests have not got their replies. */
  get reasons(): string[] {
    this.#readTrace()
    // A request that the replay never sends is no cause: `sends.missing` lists it.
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

  /** Takes note of a recorded event. */
  pass(event: NodeTraceEvent): void {
    this.#recorded.add(event)
  }

  /**
   * Sends a recorded reply.
   *
   * @param send takes its `re`, and returns whether the reply came too late for its request
   */
  reply(event: ReceivedEvent, send: (re: MsgId | undefined) => boolean): void {
    this.#readTrace()
    const key = this.#recorded.keyOf(event)
    // The recording has dropped the request, or never had one.
    if (key === undefined) return void send(event.re)
    const [recorded, replayed] = [this.#recorded.byKey.get(key), this.#replayed.byKey.get(key)]
    if (recorded !== undefined && replayed !== undefined) {
      if (send(replayed.msgId) && recorded.atMs - replayed.atMs >= EARLY_MS) this.#late++
      return
    }
    // A request with a time or a random number has no equal, but may still have its recorded id.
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

/** Returns a text that is equal for envelopes with the same channel, `re` and content. */
export function messageKey(event: ReceivedEvent | SentEvent): string {
  return `${userChannelOf(event) ?? ''} ${event.re ?? ''} ${contentText(event)}`
}

/** The library's traffic takes a channel or the main link, depending on the peer's release. */
export function userChannelOf({ channel }: ReceivedEvent | SentEvent): string | undefined {
  return isLibraryChannel(channel) ? undefined : channel
}
