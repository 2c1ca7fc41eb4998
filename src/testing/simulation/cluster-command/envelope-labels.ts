/**
 * Assigns marble letters to envelopes, so that each has the same letter in the outbox and in
 * inboxes.
 */
import { marbleProblem } from '../../marbles/marble-test.ts'
import type { Incarnation, MsgId } from '../../../common/model/envelope.ts'
import type { NodeTraceEvent, TraceEventOf } from '../../../node/recording/trace-event.ts'
import { type MarbleNotation, renderContent } from '../../marbles/notation.ts'
import { LiteralNotation, contentNotation } from '../../marbles/values.ts'
import type { Pid } from '../../../common/model/pid.ts'

interface SentEnvelope {
  /**
   * The envelope's letter in the test's `outboxN` lane. Undefined if it was not sent from there.
   */
  readonly letter?: string | undefined
  readonly event: TraceEventOf<'sent'>
}

/** What to draw in a marble diagram: a known letter, or a value that still needs a letter. */
export type LabelRequest =
  { readonly letter: string } | { readonly value: unknown; readonly preferred?: string | undefined }

/** Records every sent envelope, to look up its letter when it is delivered or dead-lettered. */
export class EnvelopeLabels {
  /** The letter of the envelope that an `outboxN` lane is sending right now, if any. */
  sendingLetter: string | undefined
  readonly #sent = new Map<string, SentEnvelope>()
  /** The current incarnation of each pid. `#numbers` numbers each pid's incarnations from 1. */
  readonly #incarnations = new Map<Pid, Incarnation>()
  readonly #numbers = new Map<Incarnation, number>()
  readonly #senders = new Map<string, Pid>()

  /** Call with every trace event, in order. */
  record(event: NodeTraceEvent): void {
    if (event.type === 'started') {
      const former = this.#incarnations.get(event.pid)
      const previous = (former === undefined ? undefined : this.#numbers.get(former)) ?? 0
      this.#incarnations.set(event.pid, event.incarnation)
      this.#numbers.set(event.incarnation, previous + 1)
    }
    if (event.type !== 'sent') return
    const letter = this.sendingLetter
    if (letter !== undefined) this.#claimLetter(letter, event.pid)
    this.#sent.set(this.#key(event.pid, event.msgId), { letter, event })
  }

  /** Returns the letter or value to draw for a delivered envelope. */
  received(event: TraceEventOf<'received'>): LabelRequest {
    const { pid, from, incarnation, msgId, re } = event
    const letter = this.#sent.get(`${incarnation} ${msgId}`)?.letter
    if (letter !== undefined) return { letter }
    const number = this.#numbers.get(incarnation) ?? 1
    const repliedTo = re === undefined ? undefined : this.#sent.get(this.#key(pid, re))?.letter
    const notation: MarbleNotation = {
      kind: 'envelope',
      pid: from,
      ...(number === 1 ? {} : { incarnation: String(number) }),
      ...contentNotation(event),
      ...(repliedTo === undefined ? {} : { re: repliedTo }),
    }
    return { value: new LiteralNotation(notation) }
  }

  /** Returns the value to draw for a dead letter, as in `A = a to 2: expired, not-delivered`. */
  dead({ pid, to, msgId, reason, outcome }: TraceEventOf<'dead'>): LabelRequest {
    const sent = msgId === undefined ? undefined : this.#sent.get(this.#key(pid, msgId))
    const name =
      sent?.letter ?? (sent === undefined ? 'envelope' : renderContent(contentNotation(sent.event)))
    const text = `${name} to ${to}: ${reason}, ${outcome}`
    return { value: literal(text), preferred: sent?.letter?.toUpperCase() }
  }

  #key(pid: Pid, msgId: MsgId): string {
    return `${this.#incarnations.get(pid)} ${msgId}`
  }

  /** Reserves a letter for one sender, because a letter in an inbox must identify its sender. */
  #claimLetter(letter: string, pid: Pid): void {
    const other = this.#senders.get(letter)
    this.#senders.set(letter, pid)
    if (other === undefined || other === pid) return
    throw marbleProblem(
      `nodes ${other} and ${pid} both send "${letter}": use a different letter for each`,
    )
  }
}

/** Returns a value that is rendered as exactly this text. */
export function literal(text: string): LiteralNotation {
  return new LiteralNotation({ kind: 'literal', text })
}
