/**
 * The steps that a connection waits for before it dials: the DNS look-up of its host, and a
 * handshake slot.
 */
import type { Endpoint, HostEndpoint } from '../../../common/model/endpoint.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { ConnectionHandler } from '../../../common/ports/transport.ts'
import { hasHostName } from './address.ts'
import { callHandler } from './call-handler.ts'
import type { HandshakeSlots } from './handshake-slots.ts'
import type { Addresses, HostNames } from './host-names.ts'
import type { Slots } from './slots.ts'

/** The queues that the connections of a transport share. */
export interface DialQueues {
  readonly hostNames: HostNames
  readonly handshakeSlots: HandshakeSlots
}

/** Tracks one connection while it waits for its DNS look-up and handshake slot. */
export class PendingDial {
  readonly #queues: DialQueues
  readonly #handler: Pick<ConnectionHandler, 'queued'>
  #isCancelled = false
  #cancelWait: (() => void) | undefined
  #markUnreachable: (() => void) | undefined
  #holdsSlot = false
  #slotTimer: NodeJS.Timeout | undefined
  #slotGivenMs: number | undefined

  constructor(queues: DialQueues, handler: Pick<ConnectionHandler, 'queued'>) {
    this.#queues = queues
    this.#handler = handler
  }

  /** Resolves with the address when it may be dialled, or after `cancel`. */
  async wait(endpoint: Endpoint, isEncrypted: boolean): Promise<Endpoint> {
    const address = hasHostName(endpoint) ? await this.#lookUp(endpoint) : endpoint
    if (isEncrypted && !this.#isCancelled) await this.#waitForHandshake()
    return address
  }

  cancel(): void {
    this.#isCancelled = true
    this.#cancelWait?.()
  }

  opened(): void {
    this.#markUnreachable = undefined
    if (this.#slotGivenMs === undefined) return
    this.#queues.handshakeSlots.succeeded(runtime.nowMs() - this.#slotGivenMs)
    this.#releaseSlot()
  }

  /**
   * Called when the connection closes. If it never opened, the next connection tries another
   * address of the host.
   */
  closed(): void {
    this.#releaseSlot()
    this.#markUnreachable?.()
  }

  #releaseSlot(): void {
    runtime.clearTimeout(this.#slotTimer)
    if (!this.#holdsSlot) return
    this.#holdsSlot = false
    this.#queues.handshakeSlots.release()
  }

  /**
   * Resolves the endpoint's host name. If the dial is cancelled first, returns the endpoint
   * unchanged.
   */
  async #lookUp(endpoint: HostEndpoint): Promise<Endpoint> {
    const { hostNames } = this.#queues
    const held: Slots[] = []
    const release = (): void => held.splice(0).forEach((slots) => slots.release())
    let addresses = hostNames.pending(endpoint)
    for (const slots of hostNames.slotsFor(endpoint)) {
      if (addresses !== undefined || this.#isCancelled) break
      if (await this.#waitForSlot(slots)) held.push(slots)
      // Check again, because another connection may have started the look-up during the wait.
      addresses = hostNames.pending(endpoint)
    }
    if (addresses !== undefined || this.#isCancelled) release()
    if (this.#isCancelled) return endpoint
    const hosts = await this.#unlessCancelled(
      addresses ?? hostNames.lookUp(endpoint).finally(release),
    )
    if (hosts === undefined) return endpoint
    const address = hostNames.choose(endpoint, hosts)
    this.#markUnreachable = () => hostNames.markUnreachable(endpoint, address)
    return address
  }

  #unlessCancelled(addresses: Addresses): Promise<readonly string[] | undefined> {
    return new Promise((resolve, reject) => {
      this.#cancelWait = () => resolve(undefined)
      addresses.then(resolve, reject)
    })
  }

  async #waitForHandshake(): Promise<void> {
    const { handshakeSlots } = this.#queues
    this.#holdsSlot = await this.#waitForSlot(handshakeSlots)
    if (!this.#holdsSlot) return
    this.#slotGivenMs = runtime.nowMs()
    this.#slotTimer = runtime.setTimeout(() => this.#releaseSlot(), handshakeSlots.slotMs)
  }

  /**
   * Waits for a slot.
   * @returns true once it holds the slot, or false if the dial was cancelled first
   */
  #waitForSlot(slots: Slots): Promise<boolean> {
    return new Promise((resolve) => {
      let isQueued = false
      let hasSlot = false
      const start = (): void => {
        hasSlot = true
        this.#cancelWait = undefined
        if (isQueued) callHandler(() => this.#handler.queued?.(false))
        resolve(true)
      }
      this.#cancelWait = () => {
        if (slots.cancel(start)) resolve(false)
      }
      slots.request(start)
      isQueued = !hasSlot
      if (isQueued) callHandler(() => this.#handler.queued?.(true))
    })
  }
}
