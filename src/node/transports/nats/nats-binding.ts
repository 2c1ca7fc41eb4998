/** A bound `nats://` endpoint. */
import type { Msg } from '@nats-io/transport-node'
import { Subscription } from 'rxjs'
import { describeText } from '../../../common/base/describe-value.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import type {
  BindOptions,
  Binding,
  BindingHandler,
  ConnectionId,
  Frame,
} from '../../../common/ports/transport.ts'
import { callHandler } from '../net/call-handler.ts'
import { systemError, toSystemError } from '../../../common/base/system-error.ts'
import { TOO_MANY_SUBSCRIPTIONS } from './broker.ts'
import type { Circuit } from './circuit.ts'
import { PACKET, PAYLOAD_BYTES_MIN, decodePacket } from './packets.ts'
import { addressIn, listenerOf, senderOf, subjectOf } from './subjects.ts'
import type { SwitchboardBinding, Switchboard } from './switchboard.ts'
import { TickTimer } from '../net/tick-timer.ts'

/**
 * The timeout of the probe for a duplicate process. One is needed because a wildcard subscriber or
 * a suspended process suppresses the server's "no responders" reply.
 */
const PROBE_MS = 1_000
const PROBE_TICKS = 10
const SERVER_TIMEOUT_MS = 10_000
/** How long a closing node waits for the server to receive its last messages. */
const CLOSE_FLUSH_MS = 2_000
/**
 * The interval of the check for idle connections. A crashed caller sends no close packet, whereas a
 * live one pings at least every 45 s.
 */
const SWEEP_MS = 30_000
const SILENT_SWEEPS_MAX = 3
/**
 * The most connections from one pid. A node needs one per channel, so beyond this the oldest are
 * stale, and are closed.
 */
const CIRCUITS_PER_PID_MAX = 64
const UNSENT_BYTES_MAX = 8 * 2 ** 20
const REPORT_EVERY_MS = 1_000
const SUBJECT_SHOWN_MAX = 120

/**
 * Listens on a `nats://` endpoint. NATS lets two processes subscribe to one subject, so the binding
 * first dials its own address to detect a duplicate.
 *
 * The check misses a duplicate whose endpoint differs, that starts at the same time, or that is
 * stalled.
 */
export class NatsBinding implements Binding, SwitchboardBinding {
  readonly #board: Switchboard
  readonly #options: BindOptions
  readonly #handler: BindingHandler
  readonly #circuits = new Map<ConnectionId, Circuit>()
  readonly #byPid = new Map<Pid, Set<Circuit>>()
  readonly #listening = new Subscription()
  #sweeper: NodeJS.Timeout | undefined
  #reportedMs = -Infinity

  constructor(
    board: Switchboard,
    endpoint: string,
    options: BindOptions,
    handler: BindingHandler,
    onBound: () => void,
  ) {
    this.#board = board
    this.#options = options
    this.#handler = handler
    this.#bind(endpoint).then(
      () =>
        this.#notify(() => {
          onBound()
          handler.bound(endpoint)
          this.#listening.add(board.broker.closed.subscribe((reason) => handler.broken?.(reason)))
        }),
      (error: unknown) => {
        this.#notify(() => handler.failed(toSystemError(error)))
        this.close(0)
      },
    )
  }

  send(connection: ConnectionId, frame: Frame): void {
    const circuit = this.#circuits.get(connection)
    if (circuit === undefined)
      runtime.setImmediate(() => this.#notify(() => this.#handler.disconnected(connection)))
    else if (circuit.unsentBytes > UNSENT_BYTES_MAX)
      circuit.abort('too much unread data is queued for the connecting node')
    else circuit.send(frame)
  }

  provenPids(connection: ConnectionId): readonly Pid[] {
    const peer = this.#circuits.get(connection)?.peer
    return typeof peer === 'number' ? [peer] : []
  }

  disconnect(pid: Pid): void {
    for (const circuit of this.#byPid.get(pid) ?? []) runtime.setImmediate(() => circuit.close(0))
  }

  close(lingerMs: number): void {
    if (this.#listening.closed) return
    this.#listening.unsubscribe()
    for (const circuit of this.#circuits.values()) circuit.close(lingerMs)
    this.#board.closeIfUnused()
    this.#settle()
  }

  foreign(subject: string): void {
    this.#report(
      'ignored an unrecognized message on the NATS subject ' +
        `${describeText(subject, SUBJECT_SHOWN_MAX)}`,
    )
  }

  async #bind(endpoint: string): Promise<void> {
    const { broker, self, bindings } = this.#board
    const { refusedSubscriptions } = broker
    const listener = listenerOf(endpoint, this.#options.security)
    if (broker.outage === undefined && broker.maxBytes < PAYLOAD_BYTES_MIN) {
      throw systemError(
        'EMSGSIZE',
        `the NATS server's max_payload is ${broker.maxBytes} bytes: set it to at least ${PAYLOAD_BYTES_MIN}`,
      )
    }
    const inUse = (): Error =>
      systemError('EADDRINUSE', `pid ${self.pid} is already running at ${endpoint}`)
    if (bindings.has(listener)) throw inUse()
    bindings.set(listener, this)
    this.#listening.add(() => bindings.delete(listener))
    if (await this.#probe(listener)) throw inUse()
    let denial: string | undefined
    let denied = (reason: string): void => void (denial = reason)
    // Subscribe for `all` as well, because a caller that dials a seed knows only its name, and not
    // its pid.
    for (const to of [self.pid, 'all'] as const) {
      this.#listening.add(
        broker.subscribe(subjectOf(self.cluster, '*', to, listener), {
          message: (message) => this.#onOpen(message),
          denied: (reason) => denied(reason),
        }),
      )
    }
    if (!(await broker.flushWithin(SERVER_TIMEOUT_MS))) {
      throw systemError('ENOTCONN', broker.outage ?? 'the NATS server is not responding')
    }
    if (denial !== undefined) throw systemError('EACCES', denial)
    if (broker.refusedSubscriptions > refusedSubscriptions)
      throw systemError('ENOSPC', TOO_MANY_SUBSCRIPTIONS)
    denied = (reason) => broker.warn(reason)
  }

  /**
   * Resolves with whether another process with this pid is already listening on the same subject.
   */
  #probe(listener: string): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const timer = new TickTimer(PROBE_MS, PROBE_TICKS, () =>
        circuit.drop('no answer', 'ECONNREFUSED'),
      )
      const stop = (): void => circuit.close(0)
      const circuit: Circuit = this.#board.create(0, {
        opened: () => {
          resolve(true)
          stop()
        },
        frame: () => undefined,
        closed: (reason, code) => {
          timer.cancel()
          this.#listening.remove(stop)
          if (code === 'ECONNREFUSED') resolve(false)
          else reject(systemError(this.#board.broker.outage ? 'ENOTCONN' : 'EACCES', reason))
        },
      })
      this.#listening.add(stop)
      circuit.dial(this.#board.self.pid, listener)
    })
  }

  #onOpen({ subject, reply, data }: Msg): void {
    const [from, address] = [senderOf(subject), addressIn(reply)]
    if (from === undefined || address === undefined || decodePacket(data)?.type !== PACKET.open) {
      return this.foreign(subject)
    }
    const { pid } = this.#board.self
    if (from === pid || this.#options.admitsPid?.(from) !== false)
      return this.#accept(from, address)
    const reason = `pid ${from} is not a peer of node ${pid}`
    this.#board.reject(from, address, PACKET.refuse, reason)
    this.#report(`refused a connection: ${reason}`)
  }

  #accept(from: Pid, address: string): void {
    const siblings = this.#byPid.get(from) ?? new Set()
    const circuit: Circuit = this.#board.create(this.#options.maxPartBytes, {
      frame: (frame) => this.#notify(() => this.#handler.frame(circuit.address, frame)),
      closed: () => {
        this.#circuits.delete(circuit.address)
        if (siblings.delete(circuit) && siblings.size === 0) this.#byPid.delete(from)
        this.#settle()
        this.#notify(() => this.#handler.disconnected(circuit.address))
      },
    })
    this.#circuits.set(circuit.address, circuit)
    this.#byPid.set(from, siblings.add(circuit))
    const [oldest = circuit] = siblings
    if (siblings.size > CIRCUITS_PER_PID_MAX && siblings.delete(oldest))
      oldest.abort('too many connections')
    this.#sweeper ??= runtime.setTimeout(() => this.#sweep(), SWEEP_MS)
    circuit.accept(from, address)
  }

  #sweep(): void {
    this.#sweeper?.refresh()
    for (const circuit of this.#circuits.values()) {
      if (++circuit.silentSweeps > SILENT_SWEEPS_MAX)
        circuit.abort('the connecting node was silent for too long')
    }
  }

  /**
   * Once the last connection is gone, stops the idle check, and finishes closing if `close` was
   * called.
   */
  #settle(): void {
    if (this.#circuits.size > 0) return
    runtime.clearTimeout(this.#sweeper)
    this.#sweeper = undefined
    if (!this.#listening.closed) return
    void this.#board.broker
      .flushWithin(CLOSE_FLUSH_MS)
      .then(() => callHandler(() => this.#handler.closed()))
  }

  #report(detail: string): void {
    if (runtime.nowMs() - this.#reportedMs < REPORT_EVERY_MS) return
    this.#reportedMs = runtime.nowMs()
    this.#notify(() => this.#handler.limited?.(detail))
  }

  #notify(callback: () => void): void {
    if (!this.#listening.closed) callHandler(callback)
  }
}
