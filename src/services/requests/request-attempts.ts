/** The attempts of one request: sending, resending and timing out. */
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

/** Receives the error of one attempt. A reply goes directly to the request's subscriber instead. */
type Attempt = Pick<Subscriber<never>, 'error' | 'closed'>

/** The options shared by all attempts of a request. */
export interface AttemptOptions {
  /** How long one attempt waits for the reply. */
  readonly timeoutMs: number
  readonly scheduler: SchedulerLike
  readonly signal: AbortSignal | undefined
  /** The name of the request's definition, for error messages. */
  readonly name: string | undefined
  readonly hasRetries: boolean
  /** Whether a retry may send the request to a new process, although the former one may have run it. */
  readonly mayRunAgain: boolean
}

/**
 * Sends a request and waits for its reply. While the peer process that may be running the request
 * is alive, all attempts share one delivery, so no process runs it twice. After a refusal, or
 * after a restart if `mayRunAgain` allows it, the request is resent, at most once per attempt.
 */
export class RequestAttempts implements Requester, PeerWatcher {
  readonly #subscriber: Subscriber<Envelope>
  readonly #mailbox: RequestMailbox
  readonly #outgoing: OutgoingEnvelope
  readonly #options: AttemptOptions
  /**
   * Returns a copy of the first attempt's message and headers. Set only if a retry may resend them.
   */
  readonly #contents: (() => Pick<OutgoingEnvelope, 'msg' | 'headers'>) | undefined
  readonly #handle: RequestHandle
  readonly #deadlines: Deadlines
  /** The subscriber's async context. Only this request runs in it, so a run needs no copy. */
  readonly #context = contextForOneRun()
  #timeout: Unsubscribable | undefined
  #monitor: PeerLossMonitor | undefined
  #receipts: Receipts
  #delivery: Subscription | undefined
  #current: Attempt | undefined
  /**
   * The delivery state. `in-doubt`: the peer may have the request, so resend it only after a
   * restart. `lost`: the process that may have had the request is gone, or has refused it.
   */
  #state: 'not-sent' | 'sent' | 'delivered' | 'in-doubt' | 'lost' = 'not-sent'
  /** The `DELIVERY_UNKNOWN` error that caused the state `in-doubt`. */
  #doubt: ClusterError | undefined
  /** Whether the current attempt has sent the request. */
  #sentByCurrent = false
  /** The message that describes how the peer was lost, if it was. */
  #loss: string | undefined
  /**
   * Whether the request was held back after this process stalled, until the peer confirms the
   * connection. If that connection turns out to be dead, the request does not fail.
   */
  #isAfterStall = false

  /**
   * @param subscriber receives the reply, and may already be closed when the constructor returns
   */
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
    // Ignore the restart if the request is not delivered yet: it will go to the new process.
    if (this.#state !== 'delivered' && this.#state !== 'in-doubt') return
    const message = `peer ${this.#outgoing.pid} restarted before it replied`
    this.#onLost(new ClusterError('PEER_DOWN', message))
  }

  onPeerLost(message: string, failsDeliveries: boolean): void {
    this.#loss = message
    // Let the pending delivery report the failure. Only it knows whether the request has left this
    // node.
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

  /**
   * Stops ignoring a lost link after a local stall, so that a request without a timeout cannot wait
   * forever for a dead peer.
   */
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
    // Cancel the delivery, which may still be pending if the reply overtook its receipt.
    this.#delivery?.unsubscribe()
    this.#state = 'lost'
    this.#fail(error)
  }

  #fail(error: unknown): void {
    const current = this.#current
    this.#endAttempt()
    const named = namingOutage(error, servicesOf(this.#mailbox)?.busRoster?.reception)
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

  /** Prepares a new delivery of the request. @returns false if it cannot be sent again */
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

  /**
   * Handles a peer restart. Resends now if the current attempt has not sent the request itself.
   * Otherwise fails the attempt, so that the next one resends.
   */
  #onLost(error: ClusterError): void {
    if (this.#options.hasRetries && !this.#options.mayRunAgain) {
      const message =
        `peer ${this.#outgoing.pid} restarted before it replied, and the request is not sent ` +
        'again, because it may have run: pass idempotent: true if it may run twice'
      return this.onError(new ClusterError('PEER_DOWN', message))
    }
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

/** Returns whether an error is `DELIVERY_UNKNOWN` with the given reason. */
function isInDoubt(error: unknown, reason: DeadLetter['reason']): error is ClusterError {
  if (!isClusterError(error, 'DELIVERY_UNKNOWN')) return false
  return (error.cause as Partial<DeadLetter> | undefined)?.reason === reason
}
