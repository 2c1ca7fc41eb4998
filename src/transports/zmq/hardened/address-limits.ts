/** Decides which connections an acceptor takes, by the addresses that they come from. */
import { Slots } from '../slots.ts'
import { TokenBucket } from '../../../base/token-bucket.ts'
import { remember } from '../../../base/remember.ts'

/** A connection takes one descriptor while it waits for its handshake, and four from then on. */
const HANDSHAKES_PER_ADDRESS_MAX = 8
/** Connections of all addresses that have not sent a frame yet. */
const PENDING_MAX = 512
/** The rate of the oldest address beyond this begins again. */
const RATES_MAX = 4_096
const BURST_MS = 1_000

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
  /** Those that have not sent a frame yet, oldest first. */
  readonly pending: Set<LimitedConnection>
  readonly handshakes: Slots
}

/** The connections of one acceptor, by address. */
export class AddressLimits {
  readonly #connectionsMax: number
  readonly #uses = new Map<string, AddressUse>()
  readonly #rates = new Map<string, TokenBucket>()
  #pending = 0

  /** @param connectionsMax of one address: open at once, and opened per second */
  constructor(connectionsMax: number) {
    this.#connectionsMax = connectionsMax
  }

  /** Counts a new connection of an address. @returns why it is refused; else `add` must follow */
  refusal(address: string, nowMs: number): string | undefined {
    const max = this.#connectionsMax
    const use = this.#uses.get(address)
    const advice = 'raise hardened.maxConnectionsPerAddress if they are of peers'
    if (use !== undefined && use.open.size >= max) return `has ${max} connections: ${advice}`
    const rate = this.#rates.get(address) ?? new TokenBucket(max, BURST_MS)
    if (rate.readyMs > nowMs) return `opens more than ${max} connections per second: ${advice}`
    rate.spend(1, nowMs)
    remember(this.#rates, address, rate, RATES_MAX)
    if (this.#pending < PENDING_MAX || this.#evict(use?.pending.size ?? 0)) return undefined
    return `connects while ${PENDING_MAX} handshakes are unfinished`
  }

  /** Adds a connection, and starts it when it is its turn. */
  add(connection: LimitedConnection): void {
    const use = this.#uses.get(connection.address) ?? {
      open: new Set(),
      pending: new Set(),
      handshakes: new Slots(HANDSHAKES_PER_ADDRESS_MAX),
    }
    this.#uses.set(connection.address, use)
    use.open.add(connection)
    use.pending.add(connection)
    this.#pending++
    use.handshakes.request(connection.start)
  }

  /** Notes that a connection has sent a frame: it is never evicted. */
  endHandshake(connection: LimitedConnection): void {
    const use = this.#uses.get(connection.address)
    if (use?.pending.delete(connection) !== true) return
    this.#pending--
    if (!use.handshakes.cancel(connection.start)) use.handshakes.release()
  }

  /** Forgets a connection. A second call has no effect. */
  remove(connection: LimitedConnection): void {
    this.endHandshake(connection)
    const use = this.#uses.get(connection.address)
    use?.open.delete(connection)
    if (use?.open.size === 0) this.#uses.delete(connection.address)
  }

  /**
   * Evicts the oldest handshake of the address with the most. Not for an address that would then
   * have more: in a large cluster that starts at once, no handshake would end.
   */
  #evict(ownPending: number): boolean {
    let most: ReadonlySet<LimitedConnection> = new Set()
    for (const { pending } of this.#uses.values()) if (pending.size > most.size) most = pending
    const [oldest] = most
    if (oldest === undefined || most.size <= ownPending + 1) return false
    this.remove(oldest)
    oldest.evict()
    return true
  }
}
