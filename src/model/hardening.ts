/** The setting `hardened`: a node checks connections before libzmq reads them. */

/** The limits of a hardened node. */
export interface Hardening {
  /**
   * How many connections one IP address may have open, and may open per second. Each process there
   * needs one, and two while it restarts.
   */
  readonly maxConnectionsPerAddress: number
}

const DEFAULT_HARDENING: Hardening = { maxConnectionsPerAddress: 64 }

/** Returns the limits that a value of `hardened` means; undefined where it is off. */
export function hardeningOf(hardened: boolean | Hardening = false): Hardening | undefined {
  if (hardened === false) return undefined
  return hardened === true ? DEFAULT_HARDENING : hardened
}
