/** A wrapper around one NATS connection, which the nodes of a process share. */
import type { Msg, NatsConnection, Subscription } from '@nats-io/transport-node'
import { AsyncSubject, Subject } from 'rxjs'
import { remember } from '../../../common/base/remember.ts'
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import { callHandler } from '../net/call-handler.ts'
import { Slots } from '../net/slots.ts'
import { toSystemError } from '../../../common/base/system-error.ts'
import { TickTimer } from '../net/tick-timer.ts'
import { CreditBudget } from './credit.ts'
import { Uplink } from './uplink.ts'

/**
 * The most dials in progress at once, because thousands of simultaneous handshakes would all time
 * out.
 */
const DIALS_MAX = 512
/**
 * How many messages per event-loop turn are published individually. Further small ones are batched,
 * because the NATS client makes one socket write per task.
 */
const UNBATCHED_MAX = 8
const BATCHED_BYTES_MAX = 1_024
/**
 * How long to wait before retrying a denied subscription, because permissions may change while a
 * node runs.
 */
const RESUBSCRIBE_MS = 2_000
const WARNINGS_REMEMBERED = 1_024
const FLUSH_TICKS = 10
const UNFLUSHED_BYTES_MAX = 16 * 2 ** 20
/** The estimated memory overhead of a buffered message, in addition to its subject and payload. */
const MESSAGE_OVERHEAD_BYTES = 64

/**
 * The error text for exceeding the subscription limit. It is generic, because the server does not
 * say which subscription it refused.
 */
export const TOO_MANY_SUBSCRIPTIONS =
  'the NATS server refused a subscription: raise max_subscriptions on the server, or the ' +
  'subscription limit of the user or account'

/** The callbacks of a subscription. */
export interface Reader {
  message(message: Msg): void
  /** Called when the server has registered the subscription, and again after each reconnection. */
  subscribed?(): void
  denied?(reason: string): void
}

interface Interest {
  readonly readers: Set<Reader>
  subscription?: Subscription | undefined
  retry?: NodeJS.Timeout
}

/**
 * Publishes and subscribes on a NATS connection. It never throws, and publishes nothing while
 * disconnected.
 */
export class Broker {
  /**
   * Emits when messages were lost: those to a denied `subject`, or all of them if `subject` is
   * absent.
   */
  readonly failures = new Subject<{ readonly reason: string; readonly subject?: string }>()
  /** Emits the reason once the connection has closed, after which it never reconnects. */
  readonly closed = new AsyncSubject<string>()
  readonly credit = new CreditBudget()
  readonly uplink = new Uplink(() => this.flush())
  readonly dials = new Slots(DIALS_MAX)
  /** Why nothing can be sent at the moment, or undefined while connected. */
  outage: string | undefined
  /** How often the server's limit on subscriptions was exceeded. */
  refusedSubscriptions = 0
  readonly #connection: NatsConnection
  readonly #warn: (message: string) => void
  readonly #interests = new Map<string, Interest>()
  readonly #warned = new Map<string, true>()
  #maxBytes: number
  /** The last error that the server sent, which explains a disconnection that follows. */
  #serverError: string | undefined
  #nextFlush: Promise<boolean> | undefined
  #batch: Parameters<Broker['publish']>[] = []
  #sentThisTurn = 0
  /** The messages from `publishBounded` that are waiting for room in the uplink's window. */
  readonly #backlog = new RingQueue<readonly [subject: string, bytes: Uint8Array]>()
  #backlogBytes = 0

  constructor(connection: NatsConnection, warn: (message: string) => void) {
    this.#connection = connection
    this.#warn = warn
    this.#maxBytes = connection.info?.max_payload ?? 0
    if (connection.isClosed()) this.outage = 'the NATS connection is closed'
    else if (connection.info === undefined) this.outage = 'the NATS client is reconnecting'
    void this.#followStatus()
    void connection.closed().then((error) => {
      const cause = error?.message ?? this.#serverError
      this.closed.next(`its NATS connection has closed for good${cause ? ` (${cause})` : ''}`)
      this.closed.complete()
    })
  }

  /**
   * The server's `max_payload`. It is read each time, because a limit for the user or account can
   * arrive at any time.
   */
  get maxBytes(): number {
    return (this.#maxBytes = this.#connection.info?.max_payload ?? this.#maxBytes)
  }

  /**
   * Publishes bytes, which must not be modified afterwards.
   * @returns the reason if they were not sent
   */
  publish(subject: string, bytes: Uint8Array, reply = ''): string | undefined {
    if (this.outage !== undefined) return this.outage
    if (this.#sentThisTurn++ === 0) runtime.setImmediate(this.#endTurn)
    if (this.#sentThisTurn > UNBATCHED_MAX && bytes.length <= BATCHED_BYTES_MAX) {
      this.#batch.push([subject, bytes, reply])
      return undefined
    }
    this.#sendBatch()
    return this.#send(subject, bytes, reply)
  }

  /**
   * Publishes a copy of a message that has no flow control of its own. It is refused if too much is
   * already queued for the server.
   *
   * @param isHeartbeat whether to queue it regardless, so that a flood does not look like a crash
   */
  publishBounded(subject: string, bytes: Uint8Array, isHeartbeat = false): string | undefined {
    if (this.outage !== undefined) return this.outage
    if (!isHeartbeat && this.#backlogBytes + this.uplink.unconfirmedBytes >= UNFLUSHED_BYTES_MAX) {
      return `${UNFLUSHED_BYTES_MAX / 2 ** 20} MiB is already queued for the NATS server`
    }
    const size = sizeOf(subject, bytes)
    if (this.uplink.room > 0) {
      this.uplink.sent(size)
      return this.publish(subject, Buffer.from(bytes))
    }
    this.#backlog.push([subject, Buffer.from(bytes)])
    this.#backlogBytes += size
    this.uplink.wait(this.#sendBacklog)
    return undefined
  }

  /**
   * Subscribes to a pattern. All readers of one pattern share a NATS subscription, so the server
   * sends only one copy.
   * @returns a function that unsubscribes
   */
  subscribe(pattern: string, reader: Reader): () => void {
    const interest = this.#interests.get(pattern) ?? { readers: new Set<Reader>() }
    this.#interests.set(pattern, interest)
    interest.readers.add(reader)
    if (interest.subscription === undefined) this.#open(pattern, interest)
    else this.#confirm(interest, [reader])
    return () => {
      if (!interest.readers.delete(reader) || interest.readers.size > 0) return
      this.#interests.delete(pattern)
      runtime.clearTimeout(interest.retry)
      interest.subscription?.unsubscribe()
    }
  }

  /**
   * Flushes the connection, and resolves with whether the server has received everything sent so
   * far. Calls in the same task share one round trip.
   */
  flush(): Promise<boolean> {
    return (this.#nextFlush ??= Promise.resolve().then(async () => {
      this.#sendBatch()
      this.#nextFlush = undefined
      if (this.outage !== undefined) return false
      return this.#connection.flush().then(
        () => true,
        () => false,
      )
    }))
  }

  /**
   * Like `flush`, but also sends the queued messages, and resolves with false after the timeout.
   */
  flushWithin(timeoutMs: number): Promise<boolean> {
    this.#sendBacklog(Infinity)
    return new Promise((resolve) => {
      const timer = new TickTimer(timeoutMs, FLUSH_TICKS, () => resolve(false))
      void this.flush()
        .then(resolve)
        .finally(() => timer.cancel())
    })
  }

  /** Records why an attempt to reconnect has failed. */
  explainOutage(server: string, error: unknown): void {
    const cause = toSystemError(error).message.trim()
    this.outage = `no connection to the NATS server ${server} (${cause})`
    // Do not warn again if the server is simply down, or has sent this error itself, because both
    // were already reported.
    if (cause !== 'connection refused' && cause !== this.#serverError) this.warn(this.outage)
  }

  /** Emits a warning, unless the same text was already emitted since the last reconnection. */
  warn(message: string): void {
    if (this.#warned.has(message)) return
    remember(this.#warned, message, true, WARNINGS_REMEMBERED)
    this.#warn(message)
  }

  readonly #endTurn = (): void => {
    this.#sentThisTurn = 0
    this.#sendBatch()
  }

  readonly #sendBacklog = (quotaBytes: number): void => {
    for (let left = quotaBytes; left > 0;) {
      const message = this.#backlog.shift()
      if (message === undefined) return
      const size = sizeOf(...message)
      left -= size
      this.#backlogBytes -= size
      this.uplink.sent(size)
      const failure = this.publish(...message)
      if (failure !== undefined && this.outage === undefined) this.warn(failure)
    }
    if (this.#backlog.length > 0) this.uplink.wait(this.#sendBacklog)
  }

  #sendBatch(): void {
    for (const message of this.#batch.splice(0)) {
      const failure = this.#send(...message)
      if (failure !== undefined) this.warn(failure)
    }
  }

  #send(subject: string, bytes: Uint8Array, reply = ''): string | undefined {
    try {
      this.#connection.publish(subject, bytes, { reply })
      return undefined
    } catch (error) {
      return `the NATS client cannot publish: ${toSystemError(error).message}`
    }
  }

  #open(pattern: string, interest: Interest): void {
    runtime.clearTimeout(interest.retry)
    if (this.#connection.isClosed() || this.#connection.isDraining()) return
    const callback = (error: Error | null, message: Msg): undefined => {
      // Use `callHandler`, because an exception would end the NATS client's read loop.
      if (error === null)
        for (const one of [...interest.readers]) {
          if (interest.readers.has(one)) callHandler(() => one.message(message))
        }
      else this.#onDenied(pattern, interest)
    }
    interest.subscription = this.#connection.subscribe(pattern, { callback })
    this.#confirm(interest)
  }

  #onDenied(pattern: string, interest: Interest): void {
    const reason = `the NATS user has no permission to subscribe to ${pattern}`
    interest.subscription = undefined
    interest.retry = runtime.setTimeout(() => this.#open(pattern, interest), RESUBSCRIBE_MS).unref()
    for (const reader of interest.readers) {
      if (reader.denied === undefined) this.warn(reason)
      else reader.denied(reason)
    }
  }

  #confirm(interest: Interest, readers = [...interest.readers]): void {
    if (readers.every((reader) => reader.subscribed === undefined)) return
    void this.flush().then((isFlushed) => {
      if (!isFlushed || interest.subscription === undefined) return
      for (const one of readers)
        if (interest.readers.has(one)) callHandler(() => one.subscribed?.())
    })
  }

  async #followStatus(): Promise<void> {
    for await (const status of this.#connection.status()) {
      if (status.type === 'disconnect') this.#onDisconnect(status.server)
      else if (status.type === 'close') this.#lose('the NATS connection is closed')
      else if (status.type === 'error') this.#onError(status.error)
      else if (status.type === 'reconnect') {
        this.outage = this.#serverError = undefined
        this.#warned.clear()
        for (const interest of this.#interests.values()) this.#confirm(interest)
      }
    }
  }

  #onDisconnect(server: string): void {
    const cause = this.#serverError === undefined ? '' : ` (${this.#serverError})`
    const reason = `no connection to the NATS server ${server}${cause}`
    // Warn here, because a lazy node may have no link whose state would show the outage.
    if (this.outage === undefined && this.#interests.size > 0) this.warn(reason)
    this.#lose(reason)
  }

  #lose(reason: string): void {
    this.outage = reason
    this.#batch = []
    while (this.#backlog.shift() !== undefined) this.#backlogBytes = 0
    this.failures.next({ reason })
  }

  #onError({
    message,
    operation,
    subject,
  }: Error & { operation?: string; subject?: string }): void {
    if (/maximum subscriptions/i.test(message)) {
      this.refusedSubscriptions++
      this.warn(TOO_MANY_SUBSCRIPTIONS)
    } else if (subject === undefined) {
      this.#serverError = message
      const reason = `the NATS server reports: ${message}`
      if (this.outage !== undefined) this.outage = reason
      this.warn(reason)
    } else if (operation === 'publish' && subject.startsWith('rxc.')) {
      const tokens = subject.split('.')
      const reason = `the NATS user has no permission to publish to ${tokens.slice(0, 5).join('.')}.>`
      // For a virtual connection's subject, fail that connection, which reports the reason. The bus
      // has no such way, so warn.
      if (tokens[4] === 'b' || tokens[4] === 'c') this.failures.next({ reason, subject })
      else this.warn(reason)
    }
  }
}

function sizeOf(subject: string, bytes: Uint8Array): number {
  return subject.length + bytes.length + MESSAGE_OVERHEAD_BYTES
}
