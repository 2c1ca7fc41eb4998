/**
 * The key of the listener of a link. Each local node has its own list of keys for the peer: while a
 * key is replaced, some of them may know it, and others not yet, or not any more.
 */
import type { Link } from './link-state.ts'
import type { OutboundSession } from '../session/outbound-session.ts'
import { EMPTY_LIST } from '../../base/list.ts'
import { isEqual, isKeyOfConnection } from '../proof.ts'

/** Returns the keys by which a local node may connect to its peer: the transport checks them. */
export function connectionKeysOf({
  localNode: { keys },
  to,
}: OutboundSession): readonly Uint8Array[] {
  if (keys === undefined) return EMPTY_LIST
  return keys.isDerived ? [keys.listenerPair.publicKey] : keys.publicKeysOf(to)
}

/**
 * Returns whether the listener has proven a key that the local node of a session has for its peer.
 * True without keys, and until the listener has named its key.
 */
export function knowsListener(
  { recipient, connectionKey }: Link,
  { localNode: { keys }, to }: OutboundSession,
): boolean {
  if (recipient === undefined) return true
  if (keys === undefined || connectionKey === undefined || recipient.to !== to) return false
  const { publicKey } = recipient
  if (!isKeyOfConnection(keys, to, publicKey, connectionKey)) return false
  return keys.publicKeysOf(to).some((key) => isEqual(key, publicKey))
}

/** Returns why a session is down whose local node does not know the key of the listener. */
export function describeUnknownKey({ recipient, to }: Link): string {
  return (
    `node ${recipient?.to ?? to} authenticated with a different key than the one configured ` +
    `for peer ${to}`
  )
}
