/**
 * Resolves the host names of peers. libzmq would do so on its I/O thread, which delays the frames
 * of every socket, and would report no failure.
 */
import { type Endpoint, type HostEndpoint, formatEndpoint } from '../../model/endpoint.ts'
import { Slots } from './slots.ts'
import { lookup } from 'node:dns/promises'
import { remember } from '../../base/remember.ts'

/**
 * Node.js looks up two names at a time. Those that wait there cannot be cancelled: they would keep
 * the process alive, and hold up all others.
 */
const LOOKUPS_MAX = 2
const REMEMBERED_MAX = 4_096

/** The look-ups of one transport, and what it has learnt from their failures. */
export class HostNames {
  readonly #slots = new Slots(LOOKUPS_MAX)
  readonly #retrySlots = new Slots(LOOKUPS_MAX - 1)
  readonly #unanswered = new Map<string, true>()
  /** The last address that accepted no connection, by endpoint. */
  readonly #unreachable = new Map<string, string>()

  /** The slots to take, in order. Names whose last look-up got no answer leave one for the rest. */
  slotsFor({ host }: HostEndpoint): readonly Slots[] {
    return this.#unanswered.has(host) ? [this.#retrySlots, this.#slots] : [this.#slots]
  }

  /** Replaces the name by one of its IPv4 addresses, or by an IPv6 address if it has none. */
  async resolve(endpoint: HostEndpoint): Promise<Endpoint> {
    const all = await lookup(endpoint.host, { all: true }).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOTFOUND') this.#unanswered.delete(endpoint.host)
      else remember(this.#unanswered, endpoint.host, true, REMEMBERED_MAX)
      throw error
    })
    this.#unanswered.delete(endpoint.host)
    const ipv4 = all.filter(({ family }) => family === 4).map(({ address }) => address)
    const hosts = ipv4.length > 0 ? ipv4 : all.map(({ address }) => `[${address}]`)
    const failed = this.#unreachable.get(formatEndpoint(endpoint))
    // Servers rotate their records, so only a sorted order is sure to reach each of them.
    const next = failed === undefined ? undefined : hosts.sort().find((host) => host > failed)
    return { ...endpoint, host: next ?? (hosts[0] as string) }
  }

  /** Makes the following dials of an endpoint use its next address. */
  markUnreachable(endpoint: Endpoint, address: Endpoint): void {
    if ('name' in address) return
    remember(this.#unreachable, formatEndpoint(endpoint), address.host, REMEMBERED_MAX)
  }
}
