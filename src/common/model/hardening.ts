/**
 * The `hardened` setting, which limits incoming connections. On ZeroMQ, the node checks them before
 * libzmq reads from them.
 */
import { isLoopback, provesPids, transportOf } from './endpoint.ts'

/** The limits of a hardened node. */
export interface Hardening {
  /**
   * How many connections one IP address may have open, and how many it may open per second. Each
   * process at that address needs one connection, or two while it restarts. Default: 64, or twice
   * the number of members in the config if that is more.
   */
  readonly maxConnectionsPerAddress: number
}

const DEFAULT_CONNECTIONS_MIN = 64

/** The settings that decide whether a node is hardened. */
export interface HardeningSettings {
  readonly hardened?: boolean | Hardening | undefined
  readonly bind: string
  readonly members?: { readonly size: number }
  /** Undefined in a cluster without keys. */
  readonly keys?: unknown
}

/**
 * Returns the limits of a node, or undefined if it is not hardened. By default, a node is hardened
 * if it is reachable from other machines and uses either keys or TLS. Without keys or TLS, those
 * machines could join regardless of the limits.
 */
export function hardeningOf({
  hardened,
  bind,
  members,
  keys,
}: HardeningSettings): Hardening | undefined {
  // A node on NATS has no listening socket to protect.
  if (transportOf(bind) === 'nats') return undefined
  const setting = hardened ?? ((keys !== undefined || provesPids(bind)) && !isLoopback(bind))
  if (setting === false) return undefined
  if (setting !== true) return setting
  // Allow two connections per member from one address, because all members may be behind one proxy.
  return { maxConnectionsPerAddress: Math.max(DEFAULT_CONNECTIONS_MIN, 2 * (members?.size ?? 0)) }
}
