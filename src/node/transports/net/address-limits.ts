/** Decides which connections an acceptor takes, by the addresses that they come from. */
import { Slots } from './slots.ts'
import { TokenBucket } from '../../../common/base/token-bucket.ts'
import { remember } from '../../../common/base/remember.ts'

/** A connection takes one descriptor while it waits for its handshake, and four from then on. */
const HANDSHAKES_PER_ADDRESS_MAX = 8
/** Connections of all addresses that have not sent a frame yet. */
const PENDING_MAX = 512
/** The rate of the oldest address beyond this begins again. */
const RATES_MAX = 4_096
const BURST_MS = 1_000
const ADVICE = 'raise hardened.maxConnectionsPerAddress if these connections come from peers'

/** A connection, as its limits see it. */
export interface LimitedConnection {
  readonly address: string
  /** Begins its handshake. */
  readonly start: () => void
  /** Closes it, in favour of another one. */
  evict(): void
}

interface AddressUse {
  readonly open: Set<LimitedConnection>
  /** The open ones that have sent a frame, by the limit that applies to them. */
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
  /** The connections that have not sent a frame yet, oldest first, each with its network. */
  readonly #pending = new Map<LimitedConnection, string>()

  /**
   * @param connectionsMax of one address: open at once, and opened per second
   * @param exemptMax the same for the connections that `connectionsMax` does not count
   */
  constructor(connectionsMax: number, exemptMax = 0) {
    this.#connectionsMax = connectionsMax
    this.#exemptMax = exemptMax
  }

  /** Counts a new connection of an address. @returns why it is refused; else `add` must follow */
  refusal(address: string, nowMs: number): string | undefined {
    const max = this.#connectionsMax
    const use = this.#uses.get(address)
    // Only its first frame shows that a connection is exempt, and only peers get that far.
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

  /** Adds a connection, and starts it when it is its turn. */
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

  /** Counts a connection at its first frame. @returns why it must be closed, if so */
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

  /** Notes that a connection has sent a frame: it is never evicted. */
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
   * Evicts the oldest handshake of the network with the most. Not for a network that would then
   * have more: in a large cluster that starts at once, no handshake would end.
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

/** Returns an address of IPv4 as it is, and the /64 of one of IPv6, which one host may have. */
function networkOf(address: string): string {
  if (address.includes('.') || !address.includes(':')) return address
  const zeros = ':0'.repeat(8 - address.split(':').filter(Boolean).length)
  return address.replace('::', `${zeros}:`).split(':').filter(Boolean).slice(0, 4).join(':')
}
