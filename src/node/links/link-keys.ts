/** Chooses the keys for a link's next connection. */
import type { ConnectionSecurity } from '../../common/ports/connection-security.ts'
import type { OutboundSession } from '../protocol/session/outbound-session.ts'
import { connectionKeysOf, keysFor } from '../protocol/link/listener-key.ts'
import { isEqual } from '../protocol/proof.ts'

/**
 * Cycles through the keys that a link can connect with. A connection uses one local node's key
 * pair, and every local node proves its own key in the handshake. The peer may admit only some
 * local nodes, and has several keys during a rotation, so each failure advances to the next key.
 */
export class LinkKeys {
  #pairIndex = 0
  #serverKeyIndex = 0
  /** How many connections the peer has refused since the last `tryAll`. */
  #refused = 0
  /**
   * The number of keys that the peer may be using. `#mismatches` counts how many in a row were
   * wrong.
   */
  #serverKeys = 0
  #mismatches = 0

  /** Returns the keys to connect with; undefined without keys. */
  next(sessions: Iterable<OutboundSession>): ConnectionSecurity | undefined {
    const all = [...sessions]
    const serverKeys = distinct(all.flatMap(connectionKeysOf))
    this.#serverKeys = serverKeys.length
    const serverKey = serverKeys[this.#serverKeyIndex % serverKeys.length]
    if (serverKey === undefined) return undefined
    const knowing = all.filter((session) => includes(connectionKeysOf(session), serverKey))
    const keys = knowing[this.#pairIndex % knowing.length]?.localNode.keys
    if (keys === undefined) return undefined
    const security = { keys: keysFor(keys, serverKey).pair, serverKey }
    return keys.isDerived ? { ...security, isDerived: true } : security
  }

  /**
   * Advances to the next key after a connection has failed to open.
   *
   * @param code the error code, if any
   * @param pairs the number of local nodes
   * @returns whether to retry at once, because the peer is running and may accept other keys
   */
  failed(code: string | undefined, pairs: number): boolean {
    if (code !== 'EACCES') {
      this.#serverKeyIndex++
      const hasNext = code === 'EPIPE' && ++this.#mismatches < this.#serverKeys
      if (!hasNext) this.#mismatches = 0
      return hasNext
    }
    this.#pairIndex++
    this.#refused++
    return this.#refused < pairs
  }

  /** Resets the failure counts, so that every key may be tried again without a back-off. */
  tryAll(): void {
    this.#refused = 0
    this.#mismatches = 0
  }
}

function includes(keys: readonly Uint8Array[], key: Uint8Array): boolean {
  return keys.some((one) => isEqual(one, key))
}

function distinct(keys: readonly Uint8Array[]): readonly Uint8Array[] {
  const found: Uint8Array[] = []
  for (const key of keys) if (!includes(found, key)) found.push(key)
  return found
}
