/**
 * The key of the listener of a link. Each local node has its own list of keys for the peer: while a
 * key is replaced, some of them may know it, and others not yet, or not any more.
 */
import type { NodeKeys } from '../../../common/ports/keys.ts'
import type { Link } from './link-state.ts'
import type { OutboundSession } from '../session/outbound-session.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'
import { isEqual, isKeyOfConnection } from '../proof.ts'

/** Returns the keys by which a local node may connect to its peer: the transport checks them. */
export function connectionKeysOf({
  localNode: { keys },
  to,
}: OutboundSession): readonly Uint8Array[] {
  if (keys === undefined) return EMPTY_LIST
  if (!keys.isDerived) return keys.publicKeysOf(to)
  return [keys, ...(keys.accepted ?? EMPTY_LIST)].map(({ listenerPair }) => listenerPair.publicKey)
}

/** Returns the keys from the secret that a listener uses, which its connection key tells. */
export function keysFor(keys: NodeKeys, connectionKey: Uint8Array | undefined): NodeKeys {
  if (connectionKey === undefined) return keys
  return keys.accepted?.find((one) => isEqual(one.listenerPair.publicKey, connectionKey)) ?? keys
}

/**
 * Returns whether the listener has proven a key that the local node of a session has for its peer.
 * True without keys, and until the listener has named its key.
 */
export function knowsListener(
  { recipient, connectionKey }: Link,
  { localNode: { keys: all }, to }: OutboundSession,
): boolean {
  if (recipient === undefined) return true
  if (all === undefined || connectionKey === undefined || recipient.to !== to) return false
  const { publicKey } = recipient
  const keys = keysFor(all, connectionKey)
  if (!isKeyOfConnection(keys, to, publicKey, connectionKey)) return false
  return keys.publicKeysOf(to).some((key) => isEqual(key, publicKey))
}

/** Returns why a session is down whose local node does not know the key of the listener. */
export function describeUnknownKey({ recipient, to, sessions }: Link): string {
  const [session] = sessions.values()
  if (session?.localNode.keys?.isDerived) {
    return recipient?.to === to
      ? `node ${to} uses a different cluster secret`
      : `node ${recipient?.to} is listening at the address of peer ${to}`
  }
  return (
    `node ${recipient?.to ?? to} authenticated with a different key than the one configured ` +
    `for peer ${to}`
  )
}
