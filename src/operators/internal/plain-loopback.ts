/**
 * The loopback that `withSelf` uses if a mailbox's outbox is not that of a node or a channel, so
 * that no node can deliver the envelopes.
 */
import { Observable, Subject, asapScheduler, shareReplay } from 'rxjs'
import type { Envelope, Incarnation, MsgId, OutgoingEnvelope } from '../../common/model/envelope.ts'
import { type Receipt, isForwarded, optionalFields } from '../../common/model/envelope.ts'
import type { Loopback } from '../../common/ports/loopback.ts'
import type { Mailbox, Receipts } from '../../common/ports/mailbox.ts'
import { ownEnvelopes } from '../../common/ports/own-marks.ts'

const INCARNATION = '1'.padStart(16, '0') as Incarnation
/**
 * The first `msgId` for loopback envelopes. It is far above the ids that the mailbox is likely to
 * assign, so that they do not collide.
 */
const FIRST_MSG_ID = 2 ** 52

/** Emits a structured clone of each envelope, in a microtask. */
export class PlainLoopback implements Loopback {
  readonly inbox = new Subject<Envelope>()
  readonly #pid: Mailbox['pid']
  #nextMsgId = FIRST_MSG_ID

  constructor({ pid }: Pick<Mailbox, 'pid'>) {
    this.#pid = pid
  }

  send(envelope: OutgoingEnvelope): MsgId | undefined {
    const receipts = this.deliver(envelope)
    receipts?.subscribe()
    return receipts?.msgId
  }

  deliver(outgoing: OutgoingEnvelope): Receipts | undefined {
    const pid = this.#pid
    const msgId = (isForwarded(outgoing) ? undefined : outgoing.msgId) ?? this.#nextMsgId++
    const envelope = cloneOf({
      pid,
      incarnation: INCARNATION,
      msgId,
      ...optionalFields(outgoing),
      msg: outgoing.msg,
    })
    if (envelope === undefined) return undefined
    ownEnvelopes.add(envelope)
    const receipts = new Observable<Receipt>((subscriber) =>
      asapScheduler.schedule(() => {
        subscriber.next({ pid, msgId })
        this.inbox.next(envelope)
        subscriber.complete()
      }),
    )
    return Object.assign(receipts.pipe(shareReplay(1)), { msgId })
  }
}

/**
 * Clones an envelope, or returns undefined if that fails. The envelope then goes to the underlying
 * mailbox, which reports it.
 */
function cloneOf(envelope: Envelope): Envelope | undefined {
  try {
    return structuredClone(envelope)
  } catch {
    return undefined
  }
}
