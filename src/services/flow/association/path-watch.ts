/**
 * Measures how long the stream connection to a peer has been failing while the main link works.
 *
 * If the network path drops large packets, the transport keeps reconnecting, and each new
 * connection appears up until its PING fails. These brief recoveries do not reset the measurement.
 */
import type { FlowLink } from '../../../common/ports/flow-port.ts'
import { SETTLE_MS, TICK_MS } from '../tuning.ts'

const SETTLE_SECONDS = SETTLE_MS / TICK_MS
/** A size that exceeds the payload of one Ethernet packet. */
const LARGE_BYTES = 1_500

export class PathWatch {
  /** Seconds from the first to the latest failed check of the connection. 0 if it works. */
  failedSeconds = 0
  /** Whether the connection opens but carries no data, as when only small packets get through. */
  isStalled = false
  reason: string | undefined
  #wasUp = false
  #linkState: FlowLink['state'] | undefined
  /**
   * Whether this node's own connection has stayed up during the failure, so the peer is only
   * silent.
   */
  #isOnlySilent = false
  #wellSeconds = 0
  #closedSeconds = 0

  /** Handles a change of the peer's state, or of this node's connection to the peer. */
  update(state: FlowLink['state'], linkState: FlowLink['state']): void {
    if (state === 'up') this.#wasUp = true
    else if (state !== 'away' && state !== 'connecting') this.reset()
    // Clear the failure if the connection recovered without reconnecting: it was only slow.
    if (this.#linkState === 'away' && linkState === 'up') this.failedSeconds = 0
    this.#linkState = linkState
  }

  /**
   * Handles a received message. If the peer was only silent, a large message explains that, and
   * clears the failure.
   */
  received(bytes: number): void {
    if (bytes > LARGE_BYTES && this.#isOnlySilent) this.failedSeconds = 0
  }

  /** Updates the failure time. Called every second. */
  tick(state: FlowLink['state'], reason: string | undefined, link: FlowLink | undefined): void {
    if (!this.#wasUp || link?.isMainUp !== true) this.failedSeconds = 0
    else if (state !== 'up') this.#onFailed(reason, link)
    else if (++this.#wellSeconds >= SETTLE_SECONDS) this.failedSeconds = 0
  }

  /** Resets the measurement, because the peer does not use the connection or has restarted. */
  reset(): void {
    this.#wasUp = false
    this.failedSeconds = 0
  }

  #onFailed(reason: string | undefined, { state }: FlowLink): void {
    const goesOn = this.failedSeconds > 0
    this.failedSeconds += 1 + (goesOn ? this.#wellSeconds : 0)
    this.#wellSeconds = 0
    this.#closedSeconds = state === 'connecting' ? this.#closedSeconds + 1 : 0
    this.#isOnlySilent = state === 'up' && (!goesOn || this.#isOnlySilent)
    const isReplacing = goesOn && this.isStalled && this.#closedSeconds < SETTLE_SECONDS
    this.isStalled = state !== 'connecting' || isReplacing
    this.reason = reason
  }
}
