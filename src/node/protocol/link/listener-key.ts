/**
 * Checks the public key of the peer that a link connects to. Each local node has its own keys for
 * that peer, so during a key rotation only some nodes may trust the key.
 */
import type { NodeKeys } from '../../../common/ports/keys.ts'
import type { Link } from './link-state.ts'
import type { OutboundSession } from '../session/outbound-session.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'
import { isEqual, isKeyOfConnection } from '../proof.ts'

/**
 * Returns the peer's public keys that a session's local node accepts. The transport verifies them
 * on connecting.
 */
export function connectionKeysOf({
  localNode: { keys },
  to,
}: OutboundSession): readonly Uint8Array[] {
  if (keys === undefined) return EMPTY_LIST
  if (!keys.isDerived) return keys.publicKeysOf(to)
  return [keys, ...(keys.accepted ?? EMPTY_LIST)].map(({ listenerPair }) => listenerPair.publicKey)
}

/**
 * During a rotation of the cluster secret, returns the keys derived from the secret that the
 * listener uses. `connectionKey` identifies that secret.
 */
export function keysFor(keys: NodeKeys, connectionKey: Uint8Array | undefined): NodeKeys {
  if (connectionKey === undefined) return keys
  return keys.accepted?.find((one) => isEqual(one.listenerPair.publicKey, connectionKey)) ?? keys
}

/**
 * Returns whether a session's local node trusts the key that the listener authenticated with. Also
 * true without keys, and before CHALLENGE has arrived.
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

/** Returns the reason to report when a local node does not trust the listener's key. */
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
