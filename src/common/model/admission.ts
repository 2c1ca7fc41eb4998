/**
 * Types for the `admit` option, which decides how a node answers non-peers that ask for its member
 * list.
 */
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

/** All values of `Admission`, for validation. */
export const ADMISSIONS: readonly Admission[] = ['refuse', 'list', 'add']
