/**
 * Resolves the host names of peers. libzmq would do so on its I/O thread, which delays the frames
 * of every socket, and would report no failure.
 */
import { runtime } from '../../../common/runtime/runtime.ts'
import { type Endpoint, type HostEndpoint, formatEndpoint } from '../../../common/model/endpoint.ts'
import { Slots } from './slots.ts'
import { lookup } from 'node:dns/promises'
import { remember } from '../../../common/base/remember.ts'

/**
 * The most concurrent DNS look-ups. Node.js runs only two at a time, and those in its queue cannot
 * be cancelled, so they would keep the process alive and delay all others.
 */
const LOOKUPS_MAX = 2
const REMEMBERED_MAX = 4_096
/**
 * After this time, a new connection attempt may start a second look-up of the same name, because a
 * look-up can hang for ever.
 */
const REPEAT_AFTER_MS = 4_000

/** The IPv4 addresses of a name, or its IPv6 addresses in brackets if it has none. */
export type Addresses = Promise<readonly string[]>

/** A DNS look-up in progress, shared by all connections to that name. */
interface Lookup {
  readonly addresses: Addresses
  /** When a second look-up may be started, or Infinity if one already has been. */
  readonly repeatAtMs: number
}

/** Resolves host names for one transport, and remembers which names and addresses have failed. */
export class HostNames {
  readonly #slots = new Slots(LOOKUPS_MAX)
  readonly #retrySlots = new Slots(LOOKUPS_MAX - 1)
  readonly #pending = new Map<string, Lookup>()
  #firstHost: string | undefined
  #hasSeveralHosts = false
  readonly #unanswered = new Map<string, true>()
  /** The last IP address that could not be reached, keyed by endpoint. */
  readonly #unreachable = new Map<string, string>()

  /**
   * Returns the semaphores to acquire, in order, before a look-up. Names whose last look-up got no
   * answer need an extra one, so that they always leave a slot for other names.
   */
  slotsFor({ host }: HostEndpoint): readonly Slots[] {
    return this.#unanswered.has(host) ? [this.#retrySlots, this.#slots] : [this.#slots]
  }

  /** Returns the look-up in progress for a name, if there is one. Waiting for it needs no slot. */
  pending({ host }: HostEndpoint): Addresses | undefined {
    this.#hasSeveralHosts ||= host !== (this.#firstHost ??= host)
    const pending = this.#pending.get(host)
    if (pending === undefined) return undefined
    // Repeat an overdue look-up only if no other name has ever been used, because the repeat takes
    // the last resolver thread.
    if (this.#hasSeveralHosts || runtime.nowMs() < pending.repeatAtMs) return pending.addresses
    const first = Promise.any([pending.addresses, this.#ask(host)])
    const addresses = first.catch(({ errors }: AggregateError) => Promise.reject(errors[1]))
    return this.#share(host, { addresses, repeatAtMs: Infinity })
  }

  /** Starts a look-up. The caller holds the slots of `slotsFor` until it has settled. */
  lookUp({ host }: HostEndpoint): Addresses {
    const repeatAtMs = runtime.nowMs() + REPEAT_AFTER_MS
    return this.#share(host, { addresses: this.#ask(host), repeatAtMs })
  }

  /**
   * Returns the endpoint with its host name replaced by one of the resolved addresses. After a
   * failure, it picks the next address.
   */
  choose(endpoint: HostEndpoint, hosts: readonly string[]): Endpoint {
    const failed = this.#unreachable.get(formatEndpoint(endpoint))
    // Sort the addresses after a failure. DNS servers rotate their records, so only a fixed order
    // is sure to try each address.
    const ordered = failed === undefined ? hosts : hosts.toSorted()
    const next = failed === undefined ? undefined : ordered.find((host) => host > failed)
    return { ...endpoint, host: next ?? (ordered[0] as string) }
  }

  /**
   * Records that an address was unreachable, so that the next dial of this endpoint tries another.
   */
  markUnreachable(endpoint: Endpoint, address: Endpoint): void {
    if ('name' in address) return
    remember(this.#unreachable, formatEndpoint(endpoint), address.host, REMEMBERED_MAX)
  }

  #share(host: string, shared: Lookup): Addresses {
    this.#pending.set(host, shared)
    const forget = (): void => {
      if (this.#pending.get(host) === shared) this.#pending.delete(host)
    }
    shared.addresses.then(forget, forget)
    return shared.addresses
  }

  async #ask(host: string): Addresses {
    const all = await lookup(host, { all: true }).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOTFOUND') this.#unanswered.delete(host)
      else remember(this.#unanswered, host, true, REMEMBERED_MAX)
      throw error
    })
    this.#unanswered.delete(host)
    const ipv4 = all.filter(({ family }) => family === 4).map(({ address }) => address)
    return ipv4.length > 0 ? ipv4 : all.map(({ address }) => `[${address}]`)
  }
}
