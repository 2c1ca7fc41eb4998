/**
 * Decides which public keys may connect to a receiver, and which senders must authenticate again
 * after a key change.
 */
import type { Receiver, ReceiverEffect } from './receiver-state.ts'
import { isEqual } from '../proof.ts'
import { recallFormer, refuseSessions } from './refuse.ts'

/**
 * Returns whether the holder of a public key may connect. Members always may. With `admitsOthers`,
 * so may non-members: with the shared key if there is a cluster secret, and otherwise with any key.
 * Their PROOF identifies them later.
 */
export function admitsKey(
  { keys, members, admitsOthers }: Receiver,
  publicKey: Uint8Array,
): boolean {
  if (keys === undefined) return false
  if (admitsOthers && (!keys.isDerived || isEqual(keys.listenerPair.publicKey, publicKey))) {
    return true
  }
  for (const pid of members) {
    if (keys.publicKeysOf(pid).some((key) => isEqual(key, publicKey))) return true
  }
  return false
}

/**
 * Disconnects the sessions whose sender authenticated with a key that has since been removed. The
 * session state is kept, so the sender can resume with a current key.
 */
export function disconnectFormerKeys(receiver: Receiver, effects: ReceiverEffect[]): void {
  const { keys, sessions } = receiver
  if (keys === undefined) return
  for (const session of sessions.values()) {
    const { pid, connection, provenKey } = session
    if (connection === undefined || provenKey === undefined) continue
    if (keys.publicKeysOf(pid).some((key) => isEqual(key, provenKey))) continue
    session.connection = undefined
    const detail = `node ${pid} has another key now`
    const refusal = { nonce: 0, pids: [pid], reason: 'hello-required', detail } as const
    refuseSessions(receiver, connection, refusal, effects)
    recallFormer(session, effects)
  }
}
