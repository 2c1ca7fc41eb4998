/** An outgoing connection over NATS. */
import type {
  ConnectOptions,
  Connection,
  ConnectionHandler,
  Frame,
} from '../../../common/ports/transport.ts'
import { callHandler } from '../net/call-handler.ts'
import type { Slots } from '../net/slots.ts'
import { systemError, toSystemError } from '../../../common/base/system-error.ts'
import { TickTimer } from '../net/tick-timer.ts'
import type { Circuit, CircuitHandler } from './circuit.ts'
import { listenerOf } from './subjects.ts'
import type { Switchboard } from './switchboard.ts'

/** The longest that a dial holds its slot, so that a silent peer does not block other dials. */
const SLOT_MS = 500
const SLOT_TICKS = 5

/**
 * Dials a peer. It waits until `start` is called and a dial slot is free, and then opens a circuit.
 */
export class NatsDial implements Connection, CircuitHandler {
  readonly #slots: Slots
  readonly #endpoint: string
  readonly #options: ConnectOptions
  readonly #handler: ConnectionHandler
  readonly #circuit: Circuit
  #slot: TickTimer | undefined
  #phase: 'held' | 'waiting' | 'queued' | 'dialed' | 'closed' = 'held'

  constructor(
    board: Switchboard,
    endpoint: string,
    options: ConnectOptions,
    handler: ConnectionHandler,
  ) {
    this.#slots = board.broker.dials
    this.#endpoint = endpoint
    this.#options = options
    this.#handler = handler
    this.#circuit = board.create(options.maxPartBytes, this)
    this.#circuit.preferred = board.processOf(options.caller)
  }

  get isHeld(): boolean {
    return this.#phase === 'held'
  }

  /**
   * Starts dialling. It must not be called synchronously from a `Transport` method, because it may
   * invoke the handler.
   */
  start(): void {
    if (!this.isHeld) return
    this.#phase = 'waiting'
    this.#slots.request(this.#dial)
    if (this.#phase !== 'waiting') return
    this.#phase = 'queued'
    callHandler(() => this.#handler.queued?.(true))
  }

  send(frame: Frame): void {
    this.#circuit.send(frame)
  }

  close(lingerMs: number): void {
    this.#stopWaiting()
    this.#circuit.close(lingerMs)
  }

  opened(): void {
    this.#releaseSlot()
    callHandler(() => this.#handler.opened())
  }

  progressed(): void {
    callHandler(() => this.#handler.progressed?.())
  }

  frame(frame: Frame): void {
    callHandler(() => this.#handler.frame(frame))
  }

  closed(reason: string, code?: string): void {
    const text = reason === 'closed' || code === 'EINVAL' ? reason : `${this.#endpoint}: ${reason}`
    this.#stopWaiting()
    this.#releaseSlot()
    this.#handler.closed(text, code === undefined ? undefined : systemError(code, text))
  }

  readonly #dial = (): void => {
    const { to = 'all', security } = this.#options
    const wasQueued = this.#phase === 'queued'
    this.#phase = 'dialed'
    this.#slot = new TickTimer(SLOT_MS, SLOT_TICKS, () => this.#releaseSlot())
    try {
      this.#circuit.dial(to, listenerOf(this.#endpoint, security))
    } catch (error) {
      this.#circuit.drop(toSystemError(error).message, 'EINVAL')
    }
    if (wasQueued) callHandler(() => this.#handler.queued?.(false))
  }

  #stopWaiting(): void {
    this.#phase = 'closed'
    this.#slots.cancel(this.#dial)
  }

  #releaseSlot(): void {
    if (this.#slot === undefined) return
    this.#slot.cancel()
    this.#slot = undefined
    this.#slots.release()
  }
}
