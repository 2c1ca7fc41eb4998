/**
 * A node sends itself an empty message through the server every second. While that echo is missing,
 * the silence of other members says nothing about them.
 */
import { type Observable, Subject, defer, first } from 'rxjs'
import type { Reception } from '../../../common/ports/bus-members.ts'
import type { Bus } from '../../../common/ports/bus.ts'
import { LOSS_MS, PING_MS, TICK_MS } from '../../../services/flow/tuning.ts'

/** So many ticks without an echo are an outage. One may only mean that this process was busy. */
const DEAF_TICKS = 2

export class Echo implements Reception {
  /** For how long the node has heard itself, since its start or the last outage. */
  listenedMs = 0
  readonly confirmed: Observable<unknown> = defer(() => {
    this.#send()
    // Within one interval, every member that has returned sends a heartbeat.
    return this.#heard.pipe(first(() => !this.#hadOutage || this.listenedMs > PING_MS))
  })
  readonly #bus: Bus
  readonly #subject: string
  readonly #heard = new Subject<void>()
  #unheardTicks = 0
  #hadOutage = false

  constructor(bus: Bus, subject: string) {
    this.#bus = bus
    this.#subject = subject
  }

  get outage(): string | undefined {
    const isDeaf = this.#unheardTicks > DEAF_TICKS
    return this.#bus.outage ?? (isDeaf ? 'the NATS server is not responding' : undefined)
  }

  get isDisconnected(): boolean {
    return this.#bus.outage !== undefined
  }

  get explainsLoss(): boolean {
    return this.outage !== undefined || (this.#hadOutage && this.listenedMs < LOSS_MS)
  }

  /** Notes any message of this node that the server has returned. */
  heard(): void {
    this.#unheardTicks = 0
    this.#heard.next()
  }

  noteOutage(): void {
    this.#hadOutage = true
    this.listenedMs = 0
  }

  /** Sends the next echo. @returns whether the node has heard itself since the last tick */
  tick(): boolean {
    const wasHeard = this.#unheardTicks++ === 0
    if (wasHeard) this.listenedMs += TICK_MS
    this.#send()
    return wasHeard
  }

  #send(): void {
    this.#bus.publish(this.#subject, new Uint8Array())
  }
}
