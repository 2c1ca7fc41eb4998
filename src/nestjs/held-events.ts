/**
 * With `maxStallMs`, events by pattern wait for an instance for as long as `Debts` keeps its messages.
 *
 * Nothing is held before a loss. Then the events on their way are withdrawn together, because each would
 * time out at its own time, and later ones could pass it. An event that has left may have run, so it
 * is repeated only to the same process, which recognises it: see `TakenEvents`.
 */
import { Logger } from '@nestjs/common'
import { Subscription } from 'rxjs'
import { countIn } from '../common/base/count-in.ts'
import { promiseOf } from '../common/base/promise-of.ts'
import { messageOf } from '../common/base/thrown-text.ts'
import { isClusterError } from '../common/model/cluster-error.ts'
import { runTask } from '../common/ports/environment.ts'
import { OPERATIONS } from '../common/runtime/diagnostics.ts'
import { ANY_CONTEXT, type Context, currentContext } from '../common/runtime/subscriber-context.ts'
import type { CallMeter } from '../services/flow/call-meters.ts'
import type { RecordOwner } from '../services/flow/directory/record.ts'
import type { Flow } from '../services/flow/flow.ts'
import type { Call } from '../services/flow/streams/call.ts'
import { withoutStack } from '../services/flow/streams/calls.ts'
import type { Reach } from '../services/flow/topics/debts.ts'
import { topicBufBytesOf } from '../services/flow/topics/topic-queue.ts'
import type { EventWindow, Sending } from './event-window.ts'
import type { RouteWatch } from './route-watch.ts'

/** What a held event is counted as, beside its text. */
const EVENT_BYTES = 512
/** Drops within this time share one line of the log. */
const REPORT_MS = 1_000

/** What the calls of one event share. */
export interface Attempts {
  /** The process that may have run it. No other gets it. */
  provider: RecordOwner | undefined
  latest: Call | undefined
}

/** What held events need of their client. */
export interface Holder {
  readonly watch: RouteWatch
  /** Makes a close wait for an event until the subscription ends. */
  readonly track: (sent: Subscription) => void
}

interface Event extends Sending {
  readonly id: number
  readonly pattern: string
  readonly bytes: number
  readonly attempts: Attempts
  readonly context: Context
  /** Undefined once its `emit` has completed, from when on the event counts toward the bound. */
  emitter: Sending['sender'] | undefined
  /** Open while it is on its way again without an emitter. */
  resent: Subscription | undefined
}

/** Events that wait for the same process, or for any with the same pattern. It is never empty. */
interface Lane {
  readonly awaited: Event[]
  /** Those whose `emit` has completed. */
  readonly kept: Event[]
}

/** The events of one client for one service. */
export class HeldEvents {
  readonly #flow: Flow
  readonly #service: string
  /** What follows the id in the JSON of each event. */
  readonly #suffix: string
  readonly #window: EventWindow
  readonly #holder: Holder
  readonly #lanes = new Map<string, Lane>()
  /** By reason, the dropped events that are not logged yet. */
  readonly #dropped = new Map<string, number>()
  #report = Subscription.EMPTY
  #lastId = 0
  #keptBytes = 0
  #isReviewDue = false
  /** Whether a failure has withdrawn the other events since the last review. */
  #hasWithdrawn = false

  /** @param from names this sender in the whole cluster */
  constructor(flow: Flow, service: string, from: string, window: EventWindow, holder: Holder) {
    this.#flow = flow
    this.#service = service
    this.#suffix = `,"from":"${from}"}`
    this.#window = window
    this.#holder = holder
  }

  /** Resolves once an instance has taken the event, or once it waits for a silent one. */
  send(
    { pattern, text }: { readonly pattern: string; readonly text: string },
    meter: CallMeter,
    callOf: (text: string, attempts: Attempts) => Sending['call'],
  ): Promise<void> {
    const id = ++this.#lastId
    const attempts = { provider: undefined, latest: undefined }
    const event: Event = {
      id,
      pattern,
      bytes: text.length + EVENT_BYTES,
      attempts,
      // Only the span of a repeat needs the context of its `emit`.
      context: OPERATIONS.request.hasSubscribers ? currentContext() : ANY_CONTEXT,
      call: callOf(`${text.slice(0, -1)},"id":${id}${this.#suffix}`, attempts),
      meter,
      sender: { complete: () => this.#end(event), error: (error) => this.#onFailed(event, error) },
      emitter: undefined,
      resent: undefined,
    }
    const sent = promiseOf({ subscribe: (emitter) => (event.emitter = emitter) })
    if (this.#lanes.size > 0 || this.#isAbsent(event)) this.#hold(event)
    else this.#window.add(event)
    return sent
  }

  /** The routes, or the reach of an instance, may have changed. */
  changed(): void {
    if (this.#holder.watch.hasAbsent) this.#withdraw((event) => this.#isAbsent(event))
    if (this.#lanes.size > 0) this.#reviewSoon()
  }

  /** Drops the held events. */
  close(error: unknown): void {
    for (const key of this.#lanes.keys())
      for (const event of this.#take(key)) this.#end(event, error)
    this.#logDropped()
  }

  #isAbsent({ pattern }: Event): boolean {
    return this.#holder.watch.isAbsent(this.#service, pattern)
  }

  #reachOf(event: Event): Reach {
    const provider = providerOf(event)
    if (provider === undefined) return this.#holder.watch.reachOf(this.#service, event.pattern)
    return this.#flow.debts?.covers(provider) ? this.#flow.debts.reachOf(provider) : 'gone'
  }

  #mayWait(event: Event): boolean {
    const reach = this.#reachOf(event)
    if (reach !== 'silent' || event.emitter === undefined) return reach !== 'gone'
    // Beside a healthy instance, `emit` is a receipt, and its caller may try again.
    return this.#holder.watch.reachOf(this.#service, event.pattern) !== 'up'
  }

  #onFailed(event: Event, error: unknown): void {
    const isUnserved = isClusterError(error, 'NOT_SERVED') && providerOf(event) === undefined
    const isLoss = isUnserved || isClusterError(error, 'PEER_DOWN')
    if (!isLoss || !this.#mayWait(event)) return this.#end(event, error)
    // One pass serves all events that fail together.
    const isFirst = !this.#hasWithdrawn
    this.#hasWithdrawn = true
    this.#hold(event)
    if (!isFirst) return
    this.#withdraw((other) => providerOf(other) === undefined || this.#reachOf(other) !== 'up')
  }

  #withdraw(isAffected: (event: Event) => boolean): void {
    this.#window.withdraw((sending) => {
      const event = sending as Event
      const isHeld = isAffected(event) && this.#mayWait(event)
      if (isHeld) this.#hold(event)
      return isHeld
    })
  }

  #hold(event: Event): void {
    const { attempts, pattern } = event
    attempts.provider = providerOf(event)
    attempts.latest = undefined
    event.resent?.unsubscribe()
    event.meter.wait(1)
    const key = attempts.provider ? `at ${attempts.provider.incarnation}` : `for ${pattern}`
    const lane = this.#lanes.get(key) ?? { awaited: [], kept: [] }
    this.#lanes.set(key, lane)
    lane[event.emitter ? 'awaited' : 'kept'].push(event)
    this.#reviewSoon()
  }

  /** In a task of its own, where the router sends calls by pid and to any instance in one order. */
  #reviewSoon(): void {
    if (this.#isReviewDue) return
    this.#isReviewDue = true
    runTask(this.#flow.mesh.environment, () => {
      this.#isReviewDue = this.#hasWithdrawn = false
      const due: Event[][] = []
      for (const [key, lane] of this.#lanes) {
        const reach = this.#reachOf((lane.kept[0] ?? lane.awaited[0]) as Event)
        if (reach === 'silent') this.#keep(key, lane)
        else if (reach !== 'expected') due.push(this.#take(key))
      }
      for (const event of due.flat().sort(byId)) {
        if (event.emitter === undefined) this.#holder.track((event.resent = new Subscription()))
        event.context.runInAsyncScope(() => this.#window.add(event))
      }
    })
  }

  /** Completes the emits of a lane, so that no sender and no close waits for a silent instance. */
  #keep(key: string, { awaited, kept }: Lane): void {
    for (const event of awaited.splice(0).sort(byId)) {
      if (!this.#mayWait(event)) {
        event.meter.wait(-1)
        this.#end(event, mayHaveTaken(providerOf(event) as RecordOwner))
        continue
      }
      event.emitter?.complete()
      event.emitter = undefined
      if (this.#keptBytes < topicBufBytesOf(this.#flow.mesh.limits)) {
        this.#keptBytes += event.bytes
        kept.push(event)
      } else {
        event.meter.wait(-1)
        this.#drop('topicBufBytes is used up')
      }
    }
    if (kept.length === 0) this.#lanes.delete(key)
  }

  #take(key: string): Event[] {
    const { kept, awaited } = this.#lanes.get(key) as Lane
    const events = [...kept, ...awaited]
    this.#lanes.delete(key)
    for (const { meter } of events) meter.wait(-1)
    return events
  }

  #end({ emitter, resent, bytes }: Event, error?: unknown): void {
    if (emitter) return error === undefined ? emitter.complete() : emitter.error(error)
    this.#keptBytes -= bytes
    resent?.unsubscribe()
    if (isClusterError(error, 'NOT_SERVED')) this.#drop('it has ended, or has exceeded maxStallMs')
    else if (error !== undefined) this.#drop(messageOf(error))
  }

  #drop(reason: string): void {
    const { scheduler } = this.#flow.mesh.environment
    if (this.#dropped.size === 0)
      this.#report = scheduler.schedule(() => this.#logDropped(), REPORT_MS)
    countIn(this.#dropped, reason, 1)
  }

  #logDropped(): void {
    this.#report.unsubscribe()
    for (const [reason, count] of this.#dropped) {
      const events = count === 1 ? '1 event' : `${count} events`
      const problem = `dropped ${events} for the silent service "${this.#service}"`
      new Logger('ClusterClient').error(`${problem}: ${reason}`)
    }
    this.#dropped.clear()
  }
}

/** Returns the error of an event whose instance has not come back. */
export function mayHaveTaken({ pid }: RecordOwner): Error {
  return withoutStack('PEER_DOWN', `peer ${pid} was lost, and may have taken the event`)
}

function providerOf({ attempts }: Event): RecordOwner | undefined {
  return attempts.provider ?? attempts.latest?.takenBy
}

function byId(one: Event, other: Event): number {
  return one.id - other.id
}
