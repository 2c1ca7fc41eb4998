/**
 * Times the failure of the connection to a peer, for as long as the main link to it works.
 *
 * Over a path that drops large packets, the transport keeps replacing the connection, and each new
 * one counts as up until its PING has failed. Such moments do not end the failure.
 */
import type { FlowLink } from '../../../common/ports/flow-port.ts'
import { SETTLE_MS, TICK_MS } from '../tuning.ts'

const SETTLE_SECONDS = SETTLE_MS / TICK_MS
/** More than an Ethernet packet holds. */
const LARGE_BYTES = 1_500

export class PathWatch {
  /** From the first second in which the connection has failed to the latest. 0 if it works. */
  failedSeconds = 0
  /** Whether the connection opens and carries nothing, as when only its small packets pass. */
  isStalled = false
  reason: string | undefined
  #wasUp = false
  #linkState: FlowLink['state'] | undefined
  /** Whether this node's own connection has worked throughout the failure. */
  #isOnlySilent = false
  #wellSeconds = 0
  #closedSeconds = 0

  /** Called with each new state of the peer, and of this node's connection to it. */
  update(state: FlowLink['state'], linkState: FlowLink['state']): void {
    if (state === 'up') this.#wasUp = true
    else if (state !== 'away' && state !== 'connecting') this.reset()
    // A connection that answers again without having been replaced was only slow.
    if (this.#linkState === 'away' && linkState === 'up') this.failedSeconds = 0
    this.#linkState = linkState
  }

  /** A peer that was silent while it sent a large message is only slow, too. */
  received(bytes: number): void {
    if (bytes > LARGE_BYTES && this.#isOnlySilent) this.failedSeconds = 0
  }

  /** Called every second. */
  tick(state: FlowLink['state'], reason: string | undefined, link: FlowLink | undefined): void {
    if (!this.#wasUp || link?.isMainUp !== true) this.failedSeconds = 0
    else if (state !== 'up') this.#onFailed(reason, link)
    else if (++this.#wellSeconds >= SETTLE_SECONDS) this.failedSeconds = 0
  }

  /** The peer does not use the connection, or is another process now. */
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
