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
 * Node.js looks up two names at a time. Those that wait there cannot be cancelled: they would keep
 * the process alive, and hold up all others.
 */
const LOOKUPS_MAX = 2
const REMEMBERED_MAX = 4_096
/** A look-up may hang for good. After this time, the next attempt to connect may start another. */
const REPEAT_AFTER_MS = 4_000

/** The IPv4 addresses of a name, or its IPv6 addresses in brackets if it has none. */
export type Addresses = Promise<readonly string[]>

/** A look-up under way, which all connections to its name share. */
interface Lookup {
  readonly addresses: Addresses
  /** Infinity for a look-up that has been repeated. */
  readonly repeatAtMs: number
}

/** The look-ups of one transport, and what it has learnt from their failures. */
export class HostNames {
  readonly #slots = new Slots(LOOKUPS_MAX)
  readonly #retrySlots = new Slots(LOOKUPS_MAX - 1)
  readonly #pending = new Map<string, Lookup>()
  #firstHost: string | undefined
  #hasSeveralHosts = false
  readonly #unanswered = new Map<string, true>()
  /** The last address that accepted no connection, by endpoint. */
  readonly #unreachable = new Map<string, string>()

  /** The slots to take, in order. Names whose last look-up got no answer leave one for the rest. */
  slotsFor({ host }: HostEndpoint): readonly Slots[] {
    return this.#unanswered.has(host) ? [this.#retrySlots, this.#slots] : [this.#slots]
  }

  /** Returns the look-up of a name that is under way. Waiting for it takes no slot. */
  pending({ host }: HostEndpoint): Addresses | undefined {
    this.#hasSeveralHosts ||= host !== (this.#firstHost ??= host)
    const pending = this.#pending.get(host)
    if (pending === undefined) return undefined
    // A second look-up takes the last thread, which another name would need.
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

  /** Replaces the name by one of its addresses. */
  choose(endpoint: HostEndpoint, hosts: readonly string[]): Endpoint {
    const failed = this.#unreachable.get(formatEndpoint(endpoint))
    // Servers rotate their records, so only a sorted order is sure to reach each of them.
    const ordered = failed === undefined ? hosts : hosts.toSorted()
    const next = failed === undefined ? undefined : ordered.find((host) => host > failed)
    return { ...endpoint, host: next ?? (ordered[0] as string) }
  }

  /** Makes the following dials of an endpoint use its next address. */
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
