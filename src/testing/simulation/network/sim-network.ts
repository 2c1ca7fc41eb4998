/** The simulated network: its listeners, its connections, and the faults that break them. */
import type { Frame } from '../../../common/ports/transport.ts'
import type { Random } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SimProcess } from '../cluster/sim-process.ts'
import type { NetworkConditions } from './conditions.ts'
import type { VirtualClock } from '../time/virtual-clock.ts'
import {
  type ConnectionHost,
  SimConnection,
  type SimDialer,
  type SimListener,
} from './sim-connection.ts'

/**
 * A connection breaks if it is silent for this long while it is blocked or its process is paused,
 * as it would with ZMTP heartbeats.
 */
const SILENCE_TIMEOUT_MS = 6_000

/** Connects the transports of all processes of a world. */
export class SimNetwork implements ConnectionHost {
  readonly clock: VirtualClock
  readonly conditions: NetworkConditions
  readonly random: Random
  /** Observes every frame that a process sends, and every connection attempt (without `frame`). */
  tap: ((from: Pid, to: Pid, frame?: Frame) => void) | undefined
  readonly #listeners = new Map<string, SimListener>()
  readonly #connections = new Set<SimConnection>()
  readonly #hosts = new Map<string, Pid>()
  #nextConnection = 1

  constructor(clock: VirtualClock, conditions: NetworkConditions, random: Random) {
    this.clock = clock
    this.conditions = conditions
    this.random = random
  }

  /** Returns false if the endpoint is in use. */
  listen(listener: SimListener): boolean {
    if (this.#listeners.has(listener.endpoint)) return false
    this.#listeners.set(listener.endpoint, listener)
    return true
  }

  unlisten(listener: SimListener): void {
    if (this.listenerAt(listener.endpoint) === listener) this.#listeners.delete(listener.endpoint)
  }

  listenerAt(endpoint: string): SimListener | undefined {
    return this.#listeners.get(endpoint)
  }

  pidOf(endpoint: string): Pid {
    let pid = this.#hosts.get(endpoint)
    if (pid === undefined) {
      pid = Number(/^tcp:\/\/node-(\d+):/.exec(endpoint)?.[1] ?? 0)
      this.#hosts.set(endpoint, pid)
    }
    return pid
  }

  dial(dialer: SimDialer): SimConnection {
    const connection = new SimConnection(this, `connection-${this.#nextConnection++}`, dialer)
    this.#connections.add(connection)
    return connection
  }

  remove(connection: SimConnection): void {
    this.#connections.delete(connection)
  }

  /**
   * Sends held packets on unblocked paths, and breaks connections that stay blocked and silent for
   * too long. Call it whenever a path is blocked or unblocked.
   */
  conditionsChanged(): void {
    for (const connection of this.#connections) {
      connection.resume()
      if (connection.blocked) this.#breakAfterSilence(() => connection.blocked, connection)
    }
  }

  /**
   * Breaks each connection of a paused process that stays silent for `SILENCE_TIMEOUT_MS`, unless
   * the process has resumed by then.
   */
  processPaused(process: SimProcess): void {
    const isPaused = (): boolean => process.alive && process.paused
    for (const connection of this.#connections)
      if (connection.touches(process)) this.#breakAfterSilence(isPaused, connection)
  }

  /** Removes the listeners of a dead process, and ends its connections. */
  processDied(process: SimProcess, losing: readonly Pid[] = []): void {
    for (const listener of this.#listeners.values()) {
      if (listener.process === process) this.#listeners.delete(listener.endpoint)
    }
    for (const connection of [...this.#connections]) connection.onProcessDied(process, losing)
  }

  /** Breaks all connections between two processes. */
  reset(a: Pid, b: Pid): void {
    for (const connection of [...this.#connections]) {
      if (connection.between(a, b)) connection.sever('the connection was reset')
    }
  }

  #breakAfterSilence(
    isSilent: () => boolean,
    connection: SimConnection,
    sinceMs = this.clock.nowMs,
  ): void {
    this.clock.at(sinceMs + SILENCE_TIMEOUT_MS, () => {
      if (!isSilent()) return
      const { listener, dialer } = connection.lastReceivedMs
      const heardMs = connection.isDialerCutOff ? dialer : Math.max(listener, dialer)
      // Count again from the last frame, which may have been in flight when the fault began.
      if (heardMs > sinceMs) this.#breakAfterSilence(isSilent, connection, heardMs)
      else connection.sever('no frame arrived for 6 s')
    })
  }
}
