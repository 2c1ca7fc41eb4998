/** Chooses the keys of the next connection of a link. */
import type { ConnectionSecurity } from '../../common/ports/connection-security.ts'
import type { OutboundSession } from '../protocol/session/outbound-session.ts'
import { connectionKeysOf, keysFor } from '../protocol/link/listener-key.ts'
import { isEqual } from '../protocol/proof.ts'

/**
 * The keys of the connections of a link. The connection is made with the pair of one local node,
 * and every local node proves its own in the handshake. The peer may admit only some of them, and
 * may have several keys while one is replaced: after a failed attempt the next ones are tried.
 */
export class LinkKeys {
  #pairIndex = 0
  #serverKeyIndex = 0
  /** Connections that the peer has refused since the last `tryAll`. */
  #refused = 0
  /** How many keys the peer may listen with, and how many in a row have turned out wrong. */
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
   * Notes a connection that did not open.
   *
   * @param code that of its error, if any
   * @param pairs the number of local nodes
   * @returns whether to try the next keys at once: the peer runs, and may admit another local node,
   *   or listen with another key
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

  /** Lets the pair of each local node be tried once more without a delay. */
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
