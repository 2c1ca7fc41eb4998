/**
 * Batches events during a flood, because a call costs more than a small event. An instance starts a
 * whole batch at once, so a pattern is batched only once its events are being confirmed quickly.
 */
import { Observable, type Subscriber, Subscription } from 'rxjs'
import { invalidRequest } from '../../common/handlers/reply-error.ts'
import type { Envelope } from '../../common/model/envelope.ts'
import { isClusterError } from '../../common/model/cluster-error.ts'
import type { Environment } from '../../common/ports/environment.ts'
import { OPERATIONS } from '../../common/runtime/diagnostics.ts'
import type { Attempts } from './event-window.ts'
import { BATCH, type Packet, parsePacket } from './service.ts'

/** Maximum batch size: half of the handlers that an instance starts per time slice. */
const EVENTS_MAX = 16
/** Longer events are not batched, since their text costs more than the call. */
const LENGTH_MAX = 2_048
/**
 * A flood is this many confirmed events within `FLOOD_MS`. That rate suggests that a handler blocks
 * its event loop for under 1 ms.
 */
const FLOOD_EVENTS = 256
const FLOOD_MS = 100
/** How long batching stays on after a flood, so that the next burst is batched from its start. */
const PROOF_MS = 5_000
/** How long batching stays off after a batch is refused. */
const REFUSED_MS = 60_000

/** Returns the call that sends one packet. */
export type CallOf = (text: string, attempts: Attempts) => Observable<unknown>

interface Member {
  readonly text: string
  readonly attempts: Attempts
  readonly callOf: CallOf
  readonly subscriber: Subscriber<unknown>
}

/**
 * Batches consecutive events with the same pattern. The events of a batch are also cancelled or
 * held back together.
 */
export class EventBatches {
  readonly #environment: Environment
  #members: Member[] = []
  /** Flood detection for the latest pattern: `count` events were confirmed since `sinceMs`. */
  #run = { pattern: '', count: 0, sinceMs: 0, floodEndMs: 0 }
  #refusedMs = -Infinity

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Wraps `callOf` so that its events may be batched. */
  sharing(pattern: string, callOf: CallOf): CallOf {
    return (text, attempts) =>
      new Observable((subscriber) => this.#add(pattern, { text, attempts, callOf, subscriber }))
  }

  #add(pattern: string, member: Member): void {
    const environment = this.#environment
    const nowMs = environment.monotonicMs()
    if (pattern !== this.#run.pattern)
      this.#run = { pattern, count: 0, sinceMs: nowMs, floodEndMs: 0 }
    const fits = member.attempts.provider === undefined && member.text.length <= LENGTH_MAX
    // A traced event needs a span of its own.
    const isShared = fits && nowMs < this.#run.floodEndMs && !OPERATIONS.request.hasSubscribers
    if (!isShared || this.#members.length === EVENTS_MAX) this.flush()
    if (!isShared) return this.#send([member])
    if (this.#members.push(member) > 1) return
    if (environment.atTaskEnd) environment.atTaskEnd(this.flush)
    else environment.microtask(this.flush)
  }

  /** Sends the current batch, even if it is not full. */
  readonly flush = (): void => {
    if (this.#members.length === 0) return
    const members = this.#members.filter(({ subscriber }) => !subscriber.closed)
    this.#members = []
    if (members.length > 0) this.#send(members)
  }

  #send(members: readonly Member[]): void {
    const { text, attempts, callOf, subscriber } = members[0] as Member
    const isBatch = members.length > 1
    const run = this.#run
    const call = new Subscription()
    const sendEach = (): void => {
      call.unsubscribe()
      this.#onRefused()
      for (const member of members) this.#send([member])
    }
    subscriber.add(call)
    const sent = callOf(isBatch ? batchOf(members) : text, attempts).subscribe({
      error: (error: unknown) => {
        if (isBatch && isClusterError(error, 'NOT_DELIVERED')) return sendEach()
        for (const member of members) member.subscriber.error(error)
      },
      complete: () => {
        for (const member of members) member.subscriber.complete()
        run.count += members.length
        if (run === this.#run && run.count >= FLOOD_EVENTS) this.#checkFlood()
      },
    })
    if (!sent.closed) for (const member of members) member.attempts.latest = attempts.latest
    call.add(sent)
  }

  #checkFlood(): void {
    const run = this.#run
    const nowMs = this.#environment.monotonicMs()
    const isFlood = nowMs - run.sinceMs < FLOOD_MS && nowMs - this.#refusedMs > REFUSED_MS
    run.count = 0
    run.sinceMs = nowMs
    if (isFlood && !OPERATIONS.request.hasSubscribers) run.floodEndMs = nowMs + PROOF_MS
  }

  #onRefused(): void {
    this.#refusedMs = this.#environment.monotonicMs()
    this.#run.floodEndMs = 0
  }
}

/** An event as its server receives it. */
export type Arrival = readonly [Envelope, Packet]

/** Splits a batch into its events, as if each had arrived separately. */
export function eventsOf(request: Envelope, texts: unknown): Arrival[] {
  return [texts].flat().map((msg) => {
    const packet = parsePacket(msg)
    if (packet?.isEvent !== true) throw invalidRequest(['expected a list of events'])
    return [{ ...request, msg }, packet]
  })
}

function batchOf(members: readonly Member[]): string {
  return JSON.stringify({ pattern: BATCH, data: members.map(({ text }) => text) } satisfies Packet)
}
