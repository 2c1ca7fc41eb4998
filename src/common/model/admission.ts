/** What a node does with processes that ask for its members and are no peers. */
import type { Peer } from './peer.ts'

/**
 * How a node answers a process that is not one of its peers.
 *
 * - `refuse`: the process learns nothing
 * - `list`: the process gets the member list, but does not become a peer
 * - `add`: the process becomes a peer and gets the member list
 */
export type Admission = 'refuse' | 'list' | 'add'

/**
 * Decides how to answer a process that asks for the member list. If each node has its own key, the
 * process has proven that it owns `publicKey`. Anyone can generate a key, though, so check that it
 * is one you trust.
 */
export type Admit = (peer: Peer) => Admission

/** Every answer, for checks. */
export const ADMISSIONS: readonly Admission[] = ['refuse', 'list', 'add']
