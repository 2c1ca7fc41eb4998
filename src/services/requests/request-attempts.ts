/** The attempts of one request: when it is sent, sent again, and given up. */
import type { SchedulerLike, Subscriber, Subscription, Unsubscribable } from 'rxjs'
import { timeoutWithin } from '../../common/handlers/call-signal.ts'
import { ClusterError, isClusterError } from '../../common/model/cluster-error.ts'
import type { DeadLetter } from '../../common/model/dead-letter.ts'
import type { Envelope, OutgoingEnvelope, ReplyError } from '../../common/model/envelope.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Link } from '../../common/model/peer.ts'
import { namingOutage } from '../../common/ports/bus-members.ts'
import { servicesOf } from '../../common/ports/node-services.ts'
import type { Mailbox, Receipts } from '../../common/ports/mailbox.ts'
import { contextForOneRun } from '../../common/runtime/subscriber-context.ts'
import { keepFirstValue } from './first-value.ts'
import { PeerLossMonitor, type PeerWatcher } from './peer-loss.ts'
import { PendingRequests, type RequestHandle, type Requester } from './pending-requests.ts'
import { remoteError } from '../flow/streams/shared/handler-error.ts'
import { serviceId } from '../flow/streams/shared/service-id.ts'
import { RETURN_MS } from '../flow/tuning.ts'
import type { Deadlines } from '../../common/runtime/deadlines.ts'
import { unmarked } from '../../common/runtime/awaited-calls.ts'

/** The part of a mailbox that requests use. */
type RequestMailbox = Pick<
  Mailbox,
  'inbox' | 'peers' | 'links' | 'deliver' | 'consumeReplies' | 'ignoreReplies'
>

/** Gets the error of an attempt. The reply ends the request itself. */
type Attempt = Pick<Subscriber<never>, 'error' | 'closed'>

/** What all attempts of a request have in common. */
export interface AttemptOptions {
  /** How long one attempt waits for the reply. */
  readonly timeoutMs: number
  readonly scheduler: SchedulerLike
  readonly signal: AbortSignal | undefined
  /** The name of the request's definition, for error messages. */
  readonly name: string | undefined
  readonly hasRetries: boolean
}

/**
 * Sends a request and waits for its reply. All attempts share one delivery while the incarnation of
 * the peer that may have got it lives, so that none gets the request twice. A new incarnation is
 * asked again, by at most one delivery for each attempt.
 */
export class RequestAttempts implements Requester, PeerWatcher {
  readonly #subscriber: Subscriber<Envelope>
  readonly #mailbox: RequestMailbox
  readonly #outgoing: OutgoingEnvelope
  readonly #options: AttemptOptions
  /** The contents of the first attempt, if a later one may send them again. */
  readonly #contents: (() => Pick<OutgoingEnvelope, 'msg' | 'headers'>) | undefined
  readonly #handle: RequestHandle
  readonly #deadlines: Deadlines
  /** The subscription's async context. A request ends once, so the context needs no copies. */
  readonly #context = contextForOneRun()
  #timeout: Unsubscribable | undefined
  #monitor: PeerLossMonitor | undefined
  #receipts: Receipts
  #delivery: Subscription | undefined
  #current: Attempt | undefined
  /**
   * `in-doubt`: the peer may have it, and only another incarnation may be asked again. `lost`: the
   * incarnation that had it, or may have had it, is gone, or has refused it.
   */
  #state: 'not-sent' | 'sent' | 'delivered' | 'in-doubt' | 'lost' = 'not-sent'
  /** The error of the delivery that is in doubt. */
  #doubt: ClusterError | undefined
  /** Whether the current attempt has sent the request. */
  #sentByCurrent = false
  /** How an attempt lost the peer. */
  #loss: string | undefined
  /** Whether it has waited for a connection to be confirmed, whose end is then no loss of the peer. */
  #isAfterStall = false

  /** @param subscriber of the reply; it may be closed when this returns */
  constructor(
    subscriber: Subscriber<Envelope>,
    mailbox: RequestMailbox,
    outgoing: OutgoingEnvelope,
    options: AttemptOptions,
  ) {
    this.#subscriber = subscriber
    this.#mailbox = mailbox
    this.#outgoing = options.hasRetries ? { ...outgoing } : outgoing
    this.#options = options
    if (options.hasRetries && !outgoing.transfer?.length) {
      const { msg, headers } = outgoing
      this.#contents = keepFirstValue({ msg, ...(headers && { headers }) })
    }
    this.#receipts = mailbox.deliver(outgoing)
    const msgId = outgoing.msgId ?? this.#receipts.msgId
    const pending = PendingRequests.of(mailbox)
    this.#deadlines = pending.deadlines
    this.#handle = pending.add(outgoing.pid, msgId, this)
  }

  /** Stops waiting, and cancels the request if it is still queued. */
  unsubscribe(): void {
    this.#endAttempt()
    this.#handle.cancel()
    this.#delivery?.unsubscribe()
  }

  onReply(envelope: Envelope): void {
    if (envelope.error !== undefined) return this.#onErrorReply(envelope.pid, envelope.error)
    this.#context.runInAsyncScope(() => {
      this.#subscriber.next(envelope)
      this.#subscriber.complete()
    })
  }

  onError(error: unknown): void {
    this.#context.runInAsyncScope(() => this.#subscriber.error(error))
  }

  onPeerRestarted(): void {
    // A request that is not delivered yet goes to the new incarnation.
    if (this.#state !== 'delivered' && this.#state !== 'in-doubt') return
    const message = `peer ${this.#outgoing.pid} restarted before it replied`
    this.#onLost(new ClusterError('PEER_DOWN', message))
  }

  onPeerLost(message: string, failsDeliveries: boolean): void {
    this.#loss = message
    // Only its delivery knows whether a request without a receipt has left this node.
    if (failsDeliveries && this.#state === 'sent') return
    const isHeld = this.#isAfterStall && this.#state === 'sent'
    if (isHeld && this.#mailbox.links.value.get(this.#outgoing.pid)?.goodbye !== true) return
    this.#fail(new ClusterError('PEER_DOWN', message))
  }

  /** Begins the first attempt, or the next one after an error. */
  begin(attempt: Attempt): void {
    const { scheduler, signal } = this.#options
    const timeoutMs = timeoutWithin(this.#options.timeoutMs, signal)
    this.#current = attempt
    this.#sentByCurrent = false
    if (this.#state === 'not-sent' || this.#state === 'lost') this.#send()
    if (this.#current !== attempt) return
    this.#monitor = PeerLossMonitor.of(this.#mailbox)
    this.#monitor.add(this.#outgoing.pid, this)
    this.#timeout =
      this.#isAfterStall && timeoutMs === Infinity
        ? this.#deadlines.after(scheduler, RETURN_MS, () => this.#endDoubt())
        : this.#deadlines.after(scheduler, timeoutMs, () =>
            this.#fail(this.#timeoutError(timeoutMs)),
          )
  }

  /** A request without a timeout must not wait for a dead peer, so a loss counts again. */
  #endDoubt(): void {
    this.#isAfterStall = false
    const state = this.#mailbox.links.value.get(this.#outgoing.pid)?.state
    if (this.#loss !== undefined && state !== 'up' && state !== 'unresponsive')
      this.onPeerLost(this.#loss, false)
  }

  #onErrorReply(pid: Pid, cause: ReplyError): void {
    const { name } = this.#options
    const error = remoteError(pid, cause, name === undefined ? name : serviceId('request', name))
    if (cause.refused !== true) return this.onError(error)
    // The reply may have overtaken the receipt.
    this.#delivery?.unsubscribe()
    this.#state = 'lost'
    this.#fail(error)
  }

  #fail(error: unknown): void {
    const current = this.#current
    this.#endAttempt()
    const named = namingOutage(error, servicesOf(this.#mailbox)?.busRoster)
    this.#context.runInAsyncScope(() => current?.error(named))
  }

  #endAttempt(): void {
    this.#current = undefined
    this.#monitor?.remove(this.#outgoing.pid, this)
    this.#timeout?.unsubscribe()
  }

  #send(): void {
    if (this.#state === 'lost' && !this.#deliverAgain()) return
    this.#state = 'sent'
    this.#sentByCurrent = true
    const { links } = this.#mailbox
    this.#isAfterStall = servicesOf(links)?.confirmLink(links, this.#outgoing.pid) === true
    this.#delivery = unmarked(this.#receipts).subscribe({
      next: ({ msgId }) => {
        this.#state = 'delivered'
        this.#handle.identify(msgId)
      },
      error: (error: unknown) => {
        if (isInDoubt(error, 'peer-restarted')) {
          this.#onLost(error)
          return
        }
        this.#state = isClusterError(error, 'DELIVERY_UNKNOWN') ? 'in-doubt' : 'not-sent'
        if (this.#state === 'in-doubt') this.#doubt = error as ClusterError
        const loss = isInDoubt(error, 'peer-removed') ? this.#loss : undefined
        this.#fail(loss === undefined ? error : new ClusterError('PEER_DOWN', loss))
      },
    })
  }

  /** @returns false where the request cannot be sent again */
  #deliverAgain(): boolean {
    const { pid, transfer = [], msgId = this.#receipts.msgId } = this.#outgoing
    if (transfer.length > 0) {
      const reason = 'the request cannot be sent again, because its buffers were transferred'
      const message = `peer ${pid} restarted before it replied, and ${reason}`
      this.onError(new ClusterError('PEER_DOWN', message))
      return false
    }
    this.#receipts = this.#mailbox.deliver({ ...this.#outgoing, ...this.#contents?.(), msgId })
    return true
  }

  /** The next attempt asks the new incarnation; the current one does, if it has not sent yet. */
  #onLost(error: ClusterError): void {
    this.#state = 'lost'
    if (this.#current?.closed !== false) return
    if (this.#sentByCurrent) this.#fail(error)
    else this.#send()
  }

  #timeoutError(timeoutMs: number): ClusterError {
    if (this.#state === 'in-doubt' && this.#doubt !== undefined) return this.#doubt
    const { pid } = this.#outgoing
    const { name } = this.#options
    const handler = name === undefined ? 'handler' : `handler for ${JSON.stringify(name)}`
    const link = this.#mailbox.links.value.get(pid)
    const reception = servicesOf(this.#mailbox)?.busRoster?.reception
    const reason = reception?.isDisconnected ? '' : reasonOf(link)
    const wasDelivered = this.#state === 'delivered'
    const isAway = link?.state !== 'up' && link?.state !== 'unresponsive'
    const loss = this.#loss ?? (wasDelivered ? `the link to peer ${pid} went down` : undefined)
    if (isAway && loss !== undefined) {
      const message = `${loss} and did not come back up within ${timeoutMs} ms${reason}`
      return new ClusterError('PEER_DOWN', message)
    }
    const state = link?.state === 'idle' ? 'connecting' : (link?.state ?? 'gone')
    const cause = wasDelivered
      ? `the request was delivered, but the ${handler} is missing or slow: check that the peer has one, and subscribes to it`
      : `the request has not been delivered, and the link is ${state}${reason}`
    const message = `no reply from peer ${pid} within ${timeoutMs} ms: ${cause}`
    return new ClusterError('REQUEST_TIMEOUT', message)
  }
}

function reasonOf(link: Link | undefined): string {
  return link?.reason === undefined ? '' : ` (${link.reason})`
}

/** Returns whether a delivery has ended in doubt, for this reason. */
function isInDoubt(error: unknown, reason: DeadLetter['reason']): error is ClusterError {
  if (!isClusterError(error, 'DELIVERY_UNKNOWN')) return false
  return (error.cause as Partial<DeadLetter> | undefined)?.reason === reason
}
