/** Limits the event handlers that run at once, and keeps the other events in order. */
import { BehaviorSubject, type Observable } from 'rxjs'
import { RingQueue } from '../../common/base/ring-queue.ts'
import { EVENT_BYTES } from '../shared/event-window.ts'
import type { Packet } from '../shared/service.ts'
import type { HandledCall } from './handled-call.ts'
import { type Context, contextForOneRun } from '../../common/runtime/subscriber-context.ts'

/**
 * The bytes that a queue buffers, like a socket buffer. Beyond that, it applies backpressure, or
 * drops fan-out events.
 */
const BUFFER_BYTES = 16 * 2 ** 20

/** An event that the server has received. */
export interface ArrivedEvent {
  readonly text: string
  readonly packet: Packet
  readonly call: HandledCall
  /** Runs the handler, and calls back when it has ended. */
  readonly run: (onEnded: () => void) => void
  /** Acknowledges the event to its sender. Undefined for a fan-out event. */
  readonly confirm?: (() => void) | undefined
}

/** An event whose handler has not started. */
export interface WaitingEvent extends ArrivedEvent {
  readonly sender: string
  readonly isConfirmed: boolean
  /**
   * The async context at arrival. The event starts when another handler ends, and must not inherit
   * that handler's `AsyncLocalStorage` store.
   */
  readonly context: Context
}

interface Queue {
  /** The events that `lend` has passed over. They are older than `waiting`, and run first. */
  staying: RingQueue<WaitingEvent>
  waiting: RingQueue<WaitingEvent>
  bytes: number
  unconfirmed: number
  running: number
  isStarting: boolean
  /** Called when one of the queue's handlers has ended. */
  readonly onEnded: () => void
}

/**
 * Keeps one event queue per sender, like a TCP connection each, so that a burst delays no other
 * sender.
 */
export class EventQueues {
  readonly #concurrency: number
  readonly #queues = new Map<string, Queue>()
  readonly #size = new BehaviorSubject(0)
  /** The number of waiting events, including those that `lend` has removed. */
  readonly size: Observable<number> & { readonly value: number } = this.#size

  constructor(concurrency: number) {
    this.#concurrency = concurrency
  }

  /** Whether any sender is under backpressure. */
  get isFull(): boolean {
    return [...this.#queues.values()].some(({ unconfirmed }) => unconfirmed > 0)
  }

  /**
   * Runs or queues an event.
   * @returns false if it dropped a fan-out event because the buffer is full
   */
  add(sender: string, event: ArrivedEvent): boolean {
    const { text, packet, call, run, confirm } = event
    const queue = this.#queueOf(sender)
    const hasRoom = queue.bytes < BUFFER_BYTES
    if (!hasRoom && confirm === undefined) return false
    if (lengthOf(queue) === 0 && queue.running < this.#concurrency) {
      queue.running++
      run(queue.onEnded)
    } else {
      this.#count(1)
      this.#push({
        text,
        packet,
        call,
        run,
        confirm,
        sender,
        isConfirmed: hasRoom,
        context: contextForOneRun(),
      })
    }
    if (hasRoom) confirm?.()
    return true
  }

  /**
   * Removes the first waiting event that another instance can take.
   * @returns the event, and a callback that drops or requeues it
   */
  lend(
    mayLeave: (packet: Packet) => boolean,
  ): readonly [WaitingEvent, (isGone: boolean) => void] | undefined {
    for (const queue of this.#queues.values()) {
      for (let next = queue.waiting.at(0); next?.confirm; next = queue.waiting.at(0)) {
        if (mayLeave(next.packet)) {
          const event = this.#shift(queue, queue.waiting)
          return [event, (isGone) => (isGone ? this.#drop(event) : this.#push(event))]
        }
        queue.staying.push(queue.waiting.shift() as WaitingEvent)
      }
    }
    return undefined
  }

  /** Lets `lend` look again at the events that it has passed over. */
  reconsider(): void {
    for (const queue of this.#queues.values()) {
      const { staying, waiting } = queue
      while (waiting.length > 0) staying.push(waiting.shift() as WaitingEvent)
      queue.waiting = staying
      queue.staying = waiting
    }
  }

  /** Drops the waiting events. Call the pending callbacks from `lend` first. */
  clear(): void {
    for (const queue of this.#queues.values()) {
      while (lengthOf(queue) > 0) this.#shift(queue).call.end()
    }
    this.#size.next(0)
  }

  #drop({ call }: WaitingEvent): void {
    call.end()
    this.#count(-1)
  }

  #queueOf(sender: string): Queue {
    const known = this.#queues.get(sender)
    if (known !== undefined) return known
    const onEnded = (): void => {
      queue.running--
      this.#startMore(sender, queue)
    }
    const queue: Queue = {
      staying: new RingQueue(),
      waiting: new RingQueue(),
      bytes: 0,
      unconfirmed: 0,
      running: 0,
      isStarting: false,
      onEnded,
    }
    this.#queues.set(sender, queue)
    return queue
  }

  #push(event: WaitingEvent): void {
    const { sender } = event
    const queue = this.#queueOf(sender)
    queue.waiting.push(event)
    if (!event.isConfirmed) queue.unconfirmed++
    queue.bytes += event.text.length + EVENT_BYTES
    this.#startMore(sender, queue)
  }

  #shift(
    queue: Queue,
    from = queue.staying.length > 0 ? queue.staying : queue.waiting,
  ): WaitingEvent {
    const event = from.shift() as WaitingEvent
    if (!event.isConfirmed) queue.unconfirmed--
    queue.bytes -= event.text.length + EVENT_BYTES
    return event
  }

  #startMore(sender: string, queue: Queue): void {
    // Guard against a re-entrant call from a handler that ends synchronously.
    if (queue.isStarting) return
    queue.isStarting = true
    while (queue.running < this.#concurrency && lengthOf(queue) > 0) {
      const { context, run, confirm } = this.#shift(queue)
      queue.running++
      context.runInAsyncScope(() => run(queue.onEnded))
      confirm?.()
      this.#count(-1)
    }
    queue.isStarting = false
    if (queue.running === 0) this.#queues.delete(sender)
  }

  #count(change: number): void {
    this.#size.next(this.#size.value + change)
  }
}

function lengthOf({ staying, waiting }: Queue): number {
  return staying.length + waiting.length
}
