/** Derives TLS pre-shared keys (PSKs) from the cluster secret. */
import { hkdfSync } from 'node:crypto'
import { type Pid, isPid } from '../model/pid.ts'
import { ANY_PID } from './cluster-secret.ts'

const KEY_BYTES = 32
const IDENTITY = /^rx-cluster\/1\/psk (0|[1-9]\d*) (0|[1-9]\d*|any)$/

/**
 * The caller and the listener that a key is for. `to` is undefined when dialling a seed, whose pid
 * is unknown.
 */
export interface Direction {
  readonly from: Pid
  readonly to: Pid | undefined
}

/**
 * Returns the pre-shared key for one direction. It is a function, so that logging a config reveals
 * no secret.
 */
export interface PreSharedKeyOf {
  (direction: Direction): Uint8Array
  /**
   * The keys derived from the other accepted secret, which a node also dials with during a
   * rotation.
   */
  readonly accepted?: readonly PreSharedKeyOf[]
}

/**
 * Derives a separate key for each direction, so that a handshake cannot be reflected or rerouted
 * (RFC 9257, section 4.1).
 */
export function preSharedKeys(secret: Uint8Array, cluster: string): PreSharedKeyOf {
  return (direction) =>
    new Uint8Array(hkdfSync('sha256', secret, '', `${identityOf(direction)} ${cluster}`, KEY_BYTES))
}

/** Returns the PSK identity, which is sent in clear text. */
export function identityOf({ from, to }: Direction): string {
  return `rx-cluster/1/psk ${from} ${to ?? ANY_PID}`
}

/** Parses a PSK identity. Returns undefined for any other text. */
export function directionOf(identity: string): Direction | undefined {
  const [, caller, listener] = IDENTITY.exec(identity) ?? []
  const from = Number(caller)
  const to = listener === ANY_PID ? undefined : Number(listener)
  return isPid(from) && (to === undefined || isPid(to)) ? { from, to } : undefined
}
