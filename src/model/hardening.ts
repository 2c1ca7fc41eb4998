/** The setting `hardened`: a node checks connections before libzmq reads them. */
import { isLoopback } from './endpoint.ts'

/** The limits of a hardened node. */
export interface Hardening {
  /**
   * How many connections one IP address may have open, and may open per second. Each process there
   * needs one, and two while it restarts.
   */
  readonly maxConnectionsPerAddress: number
}

const DEFAULT_HARDENING: Hardening = { maxConnectionsPerAddress: 64 }

/** What decides whether a node is hardened. */
export interface HardeningSettings {
  readonly hardened?: boolean | Hardening | undefined
  readonly bind: string
  /** Undefined in a cluster without keys. */
  readonly keys?: unknown
}

/**
 * Returns the limits of a node; undefined where it is not hardened. By default it is where it has
 * keys and other machines can reach it: without keys they could join, whatever the limits.
 */
export function hardeningOf({ hardened, bind, keys }: HardeningSettings): Hardening | undefined {
  const setting = hardened ?? (keys !== undefined && !isLoopback(bind))
  if (setting === false) return undefined
  return setting === true ? DEFAULT_HARDENING : setting
}
