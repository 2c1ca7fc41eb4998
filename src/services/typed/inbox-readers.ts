/** Warns of a message that all typed mailboxes of an inbox reject. */
import { Observable } from 'rxjs'
import type { Mismatch } from '../../common/handlers/decode-with.ts'
import type { Envelope } from '../../common/model/envelope.ts'
import { ErrorReports } from '../../common/ports/facilities/error-reports.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { servicesBehind } from '../../common/ports/node-services.ts'
import { systemEnvironment } from '../../common/runtime/system.ts'
import { channelOf } from '../flow/flow.ts'

const instances = new WeakMap<Observable<Envelope>, InboxReaders>()

/**
 * Tracks the readers of one inbox: the typed mailboxes subscribed to it. Each may filter for its
 * own kind of message, so a message is dropped only if all of them reject it. The readers are
 * counted when the first one sees an envelope, because a reader may unsubscribe after accepting it.
 */
export class InboxReaders {
  /** The wrapped inbox, which counts each subscriber as a reader. */
  readonly inbox: Observable<Envelope>
  readonly #reports: ErrorReports
  /** The description of the inbox in the warning. */
  readonly #place: string
  #readers = 0
  /** The envelope being delivered. Cleared once all readers have seen it. */
  #envelope: Envelope | undefined
  /** How many readers have not seen the current envelope. */
  #unseen = 0
  /** How many readers have not rejected the current envelope. */
  #unrejected = 0
  /** Why each reader without a `rejected` sink has rejected the current envelope. */
  #mismatches: Mismatch[] | undefined

  private constructor(mailbox: Mailbox) {
    const { pid, inbox } = mailbox
    const name = channelOf(mailbox)
    this.#reports = servicesBehind(mailbox)?.errors ?? new ErrorReports(systemEnvironment)
    this.#place = name === '' ? `node ${pid}` : `channel "${name}" of node ${pid}`
    this.inbox = new Observable((subscriber) => {
      this.#readers++
      subscriber.add(() => this.#readers--)
      return inbox.subscribe(subscriber)
    })
  }

  /** Returns the readers of a mailbox's inbox. */
  static of(mailbox: Mailbox): InboxReaders {
    const readers = instances.get(mailbox.inbox) ?? new InboxReaders(mailbox)
    instances.set(mailbox.inbox, readers)
    return readers
  }

  /** Records that a reader has received an envelope. */
  see(envelope: Envelope): void {
    if (envelope !== this.#envelope) {
      this.#unseen = this.#readers
      this.#unrejected = this.#readers
      this.#mismatches = undefined
    }
    this.#envelope = --this.#unseen > 0 ? envelope : undefined
  }

  /** Records that a reader has rejected the current envelope, and warns if all readers have. */
  reject(envelope: Envelope, mismatch: Mismatch, hasSink: boolean): void {
    if (!hasSink) (this.#mismatches ??= []).push(mismatch)
    if (--this.#unrejected > 0 || this.#mismatches === undefined) return
    const reasons = [...new Set(this.#mismatches.map(({ issues }) => issues[0]))].join('; ')
    const what = `a typed mailbox on ${this.#place}`
    // Use a separate warning for error replies, so that they do not suppress a later schema
    // warning.
    const cause = envelope.error ? 'no request was waiting for' : 'does not match its schema'
    this.#reports.warnOnce(
      `${what} ${cause}`,
      `${what} dropped a message from node ${envelope.pid} that ${cause} ` +
        `(${reasons}): pass a \`rejected\` sink to \`typed\` to handle such messages`,
    )
  }
}
