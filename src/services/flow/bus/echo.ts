/**
 * Checks this node's own NATS connection: every second it sends itself an empty message through the
 * server. While that echo is missing, the silence of its peers does not count against them.
 */
import { type SchedulerLike, type Subscription, interval } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Reception } from '../../../common/ports/bus-members.ts'
import type { Bus } from '../../../common/ports/bus.ts'
import { TICK_MS } from '../tuning.ts'

/** This many missed echoes mean an outage. A single miss may only mean this process was busy. */
const MISSED_ECHOES_MAX = 2

/** Returns the bus subject that only one node can read, or with `all` the one for broadcasts. */
export function memberSubjectOf(to: Pid | 'all'): string {
  return `m.${to}`
}

/** The state of one node's connection to its NATS server. */
export class Echo implements Reception {
  /** For how long echoes have been arriving, since the start or the last outage. */
  listenedMs = 0
  readonly #bus: Bus
  readonly #subject: string
  #unheardTicks = 0
  #hadOutage = false
  /** Whether `start` has yet to hear from the server, which may have been hanging for long. */
  #isUnproven = false

  constructor(bus: Bus, pid: Pid) {
    this.#bus = bus
    this.#subject = memberSubjectOf(pid)
  }

  get outage(): string | undefined {
    const isEchoMissing = this.#unheardTicks > MISSED_ECHOES_MAX
    return this.#bus.outage ?? (isEchoMissing ? 'the NATS server is not responding' : undefined)
  }

  get isDisconnected(): boolean {
    return this.#bus.outage !== undefined
  }

  get sinceOutageMs(): number {
    if (this.outage !== undefined || this.#isUnproven) return 0
    return this.#hadOutage ? this.listenedMs : Infinity
  }

  /**
   * Sends and receives the echoes, until the result is unsubscribed. A `BusRoster` does both itself,
   * because its own messages use the same subject.
   *
   * @param onProven called when the first echo arrives
   */
  start(scheduler: SchedulerLike, onProven: () => void): Subscription {
    let wasSubscribed = false
    this.#isUnproven = true
    const ticks = interval(TICK_MS, scheduler).subscribe(() => this.tick())
    const unsubscribe = this.#bus.subscribe(this.#subject, {
      message: () => {
        this.heard()
        if (!this.#isUnproven) return
        this.#isUnproven = false
        onProven()
      },
      subscribed: () => {
        if (wasSubscribed) this.noteOutage()
        wasSubscribed = true
        this.#send()
      },
    })
    ticks.add(unsubscribe)
    return ticks
  }

  /** Records an echo. Any of this node's own messages that the server delivers back counts. */
  heard(): void {
    this.#unheardTicks = 0
  }

  noteOutage(): void {
    this.#hadOutage = true
    this.listenedMs = 0
  }

  /** Sends the next echo. @returns whether the node has heard itself since the last tick */
  tick(): boolean {
    const wasHeard = this.#unheardTicks++ === 0
    if (wasHeard) this.listenedMs += TICK_MS
    if (this.outage !== undefined) this.noteOutage()
    this.#send()
    return wasHeard
  }

  #send(): void {
    this.#bus.publish(this.#subject, new Uint8Array())
  }
}
