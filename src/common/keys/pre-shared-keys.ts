/** The TLS pre-shared keys that follow from the secret of a cluster. */
import { hkdfSync } from 'node:crypto'
import { type Pid, isPid } from '../model/pid.ts'
import { ANY_PID } from './cluster-secret.ts'

const KEY_BYTES = 32
const IDENTITY = /^rx-cluster\/1\/psk (0|[1-9]\d*) (0|[1-9]\d*|any)$/

/** The two ends that a key is for. `to` is undefined for a seed, which may be any node. */
export interface Direction {
  readonly from: Pid
  readonly to: Pid | undefined
}

/** Returns the key of one direction. A function, so that printing a config shows no secret. */
export interface PreSharedKeyOf {
  (direction: Direction): Uint8Array
  /** The keys from another secret, with which a node also calls while the secret is rotated. */
  readonly accepted?: readonly PreSharedKeyOf[]
}

/** A key per direction keeps a handshake from being reflected or rerouted (RFC 9257, section 4.1). */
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
