/** Filters the peers from a discovery source down to those that the node can use. */
import { ClusterError } from '../common/model/cluster-error.ts'
import { endpointError } from '../common/model/endpoint.ts'
import type { Peer, Peers } from '../common/model/peer.ts'
import type { UsablePeers } from '../common/ports/discovering-node.ts'
import { PeerChoice, type PeerRules, mayDial } from './config/check-peers.ts'
import { mixedSchemes } from './config/scheme-problems.ts'

/**
 * The most problems to list in the error message. A key change makes every entry unusable, and a
 * long list would bury the advice that follows it.
 */
const SHOWN_MAX = 5
const KEPT = 'Peers that the node already has keep their present entries'
const RESTART = 'To use the new ones, restart it with the keys and the scheme that they need'

/**
 * Returns the usable entries of `answer`. If the new entry of an existing peer is unusable, the
 * peer keeps its current entry.
 */
export function usablePeers(answer: Peers, current: Peers, rules: PeerRules): UsablePeers {
  const candidates = [...answer.values()]
  const issues = new Set<string>()
  const kept: Peer[] = []
  // Repeat until stable: a peer that keeps its old entry reclaims its endpoint and key, which can
  // make another candidate unusable.
  const choose = (): Peers => {
    const choice = new PeerChoice(rules).add(kept).add(candidates)
    for (const problem of choice.problems) issues.add(problem)
    const chosen = choice.toPeers()
    const lost = candidates.flatMap(({ pid }) => (chosen.has(pid) ? [] : (current.get(pid) ?? [])))
    if (lost.every((peer) => kept.includes(peer))) return chosen
    kept.push(...lost)
    return choose()
  }
  const peers = new Map(choose())
  // Restore the node's existing peer objects, because `PeerOrigins` compares them by identity.
  for (const peer of [...kept, ...candidates])
    if (peer === current.get(peer.pid) && peers.has(peer.pid)) peers.set(peer.pid, peer)
  if (issues.size === 0) return { peers }
  const more = issues.size > SHOWN_MAX ? [`and ${issues.size - SHOWN_MAX} more`] : []
  const shown = [...[...issues].slice(0, SHOWN_MAX), ...more].join('; ')
  const sentences = [`some discovered peers were ignored: ${shown}`]
  if (kept.length > 0) sentences.push(KEPT)
  const needsRestart = candidates.some((peer) => isForOtherSetup(peer, rules))
  if (needsRestart) sentences.push(RESTART)
  const error = new ClusterError('PEER_INVALID', sentences.join('. '), { issues: [...issues] })
  return { peers, error, needsRestart }
}

/**
 * Returns whether a peer needs a different transport or different keys, which a node can only get
 * by restarting.
 */
function isForOtherSetup({ pid, endpoint, publicKey }: Peer, rules: PeerRules): boolean {
  if (pid === rules.pid || typeof endpoint !== 'string') return false
  if (endpointError(endpoint, 'connect') !== undefined) return false
  if (mixedSchemes(endpoint, rules.bind) !== undefined || !mayDial(endpoint, rules)) return true
  return (publicKey !== undefined) !== (rules.keys?.isDerived === false)
}
