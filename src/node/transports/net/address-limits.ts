/** Limits incoming connections per remote address. */
import { Slots } from './slots.ts'
import { TokenBucket } from '../../../common/base/token-bucket.ts'
import { remember } from '../../../common/base/remember.ts'

/**
 * The most concurrent handshakes per address. With ZeroMQ, a queued connection uses one file
 * descriptor, but four once its handshake starts.
 */
const HANDSHAKES_PER_ADDRESS_MAX = 8
/** The most connections, from all addresses together, that have not sent a frame yet. */
const PENDING_MAX = 512
/** The most addresses whose connection rate is tracked. Beyond this, the oldest is forgotten. */
const RATES_MAX = 4_096
const BURST_MS = 1_000
const ADVICE = 'raise hardened.maxConnectionsPerAddress if these connections come from peers'

/** The part of a connection that the limits need. */
export interface LimitedConnection {
  readonly address: string
  /** Starts the connection's handshake. */
  readonly start: () => void
  /** Closes the connection to make room for another one. */
  evict(): void
}

interface AddressUse {
  readonly open: Set<LimitedConnection>
  /**
   * The open connections that have sent a frame. `counted` are subject to the normal limit, and
   * `exempt` to the limit for channels.
   */
  readonly counted: Set<LimitedConnection>
  readonly exempt: Set<LimitedConnection>
  readonly handshakes: Slots
}

/** The connections of one acceptor, by address. */
export class AddressLimits {
  readonly #connectionsMax: number
  readonly #exemptMax: number
  readonly #uses = new Map<string, AddressUse>()
  readonly #rates = new Map<string, TokenBucket>()
  /**
   * The connections that have not sent a frame yet, oldest first. Each maps to its network (see
   * `networkOf`).
   */
  readonly #pending = new Map<LimitedConnection, string>()

  /**
   * @param connectionsMax the most connections that one address may have open, and may open per
   *   second
   * @param exemptMax the same limit for exempt connections, which do not count towards
   *   `connectionsMax`
   */
  constructor(connectionsMax: number, exemptMax = 0) {
    this.#connectionsMax = connectionsMax
    this.#exemptMax = exemptMax
  }

  /**
   * Checks a new connection against its address's limits. If it is accepted, the caller must call
   * `add`.
   * @returns the reason if it is refused
   */
  refusal(address: string, nowMs: number): string | undefined {
    const max = this.#connectionsMax
    const use = this.#uses.get(address)
    // Allow extra connections if an open one from this address has sent a frame, because only peers
    // get that far. Whether a connection is really exempt shows only in its first frame.
    const extra = use !== undefined && use.counted.size > 0 ? this.#exemptMax : 0
    const allowed = max + Math.max(extra, use?.exempt.size ?? 0)
    if (use !== undefined && use.open.size >= allowed)
      return `has reached the limit of ${max} connections: ${ADVICE}`
    const isInRate =
      this.#spend(address, max, nowMs) || (extra > 0 && this.#spend(`${address}+`, extra, nowMs))
    if (!isInRate) return `opened more than ${max} connections per second: ${ADVICE}`
    if (this.#pending.size < PENDING_MAX || this.#evict(networkOf(address))) return undefined
    return `connected while ${PENDING_MAX} handshakes were still pending`
  }

  /** Adds a connection, and starts its handshake as soon as its address has a free slot. */
  add(connection: LimitedConnection): void {
    const use = this.#uses.get(connection.address) ?? {
      open: new Set(),
      counted: new Set(),
      exempt: new Set(),
      handshakes: new Slots(HANDSHAKES_PER_ADDRESS_MAX),
    }
    this.#uses.set(connection.address, use)
    use.open.add(connection)
    this.#pending.set(connection, networkOf(connection.address))
    use.handshakes.request(connection.start)
  }

  /**
   * Counts a connection as exempt or not, once its first frame has arrived.
   * @returns the reason if it must be closed
   */
  classify(connection: LimitedConnection, isExempt: boolean): string | undefined {
    this.endHandshake(connection)
    const use = this.#uses.get(connection.address)
    const present = isExempt ? use?.exempt : use?.counted
    const max = isExempt ? this.#exemptMax : this.#connectionsMax
    if (present !== undefined && present.size >= max) {
      return `has reached the limit of ${max} connections${isExempt ? ' for channels' : ''}: ${ADVICE}`
    }
    present?.add(connection)
    return undefined
  }

  /** Marks a connection's handshake as over, which frees its slot and protects it from eviction. */
  endHandshake(connection: LimitedConnection): void {
    const use = this.#uses.get(connection.address)
    if (use === undefined || !this.#pending.delete(connection)) return
    if (!use.handshakes.cancel(connection.start)) use.handshakes.release()
  }

  /** Forgets a connection. A second call has no effect. */
  remove(connection: LimitedConnection): void {
    this.endHandshake(connection)
    const use = this.#uses.get(connection.address)
    use?.open.delete(connection)
    use?.counted.delete(connection)
    use?.exempt.delete(connection)
    if (use?.open.size === 0) this.#uses.delete(connection.address)
  }

  #spend(key: string, perSecond: number, nowMs: number): boolean {
    const rate = this.#rates.get(key) ?? new TokenBucket(perSecond, BURST_MS)
    if (rate.readyMs > nowMs) return false
    rate.spend(1, nowMs)
    remember(this.#rates, key, rate, RATES_MAX)
    return true
  }

  /**
   * Evicts the oldest handshake of the network that has the most. It evicts nothing if the
   * newcomer's network would then have more. Otherwise, no handshake would ever finish when a large
   * cluster starts at once.
   */
  #evict(ownNetwork: string): boolean {
    const counts = new Map<string, number>()
    for (const network of this.#pending.values())
      counts.set(network, (counts.get(network) ?? 0) + 1)
    const most = Math.max(...counts.values())
    if (most <= (counts.get(ownNetwork) ?? 0) + 1) return false
    for (const [connection, network] of this.#pending) {
      if (counts.get(network) !== most) continue
      this.remove(connection)
      connection.evict()
      break
    }
    return true
  }
}

/**
 * Returns an IPv4 address unchanged, and the /64 prefix of an IPv6 address, because one host may
 * own a whole /64.
 */
function networkOf(address: string): string {
  if (address.includes('.') || !address.includes(':')) return address
  const zeros = ':0'.repeat(8 - address.split(':').filter(Boolean).length)
  return address.replace('::', `${zeros}:`).split(':').filter(Boolean).slice(0, 4).join(':')
}
