/** The source `fixed`: peers that do not change. */
import { NEVER, type Observable, concat, of } from 'rxjs'
import { isMap } from '../common/base/built-ins.ts'
import type { Peer, Peers } from '../common/model/peer.ts'
import { checkArgument } from '../common/model/check-arguments.ts'
import { frozenMap } from '../common/base/frozen-map.ts'

/**
 * Emits a fixed set of peers once, and never completes. Use it to add known peers to discovered
 * ones.
 *
 * ```ts usage
 * union(fixed(seedNodes), dns('orders.internal', { port: 7000 })).subscribe(node.peers)
 * ```
 *
 * @param peers a list of peers, or a map such as `node.peers.value`; it may include the node itself
 */
export function fixed(peers: Iterable<Peer> | Peers): Observable<Peers> {
  checkArgument('fixed', 'peers', peers, {
    expected: 'a list of { pid, endpoint }, or a map of them',
    accepts: (value) => typeof value === 'object' && value !== null && Symbol.iterator in value,
  })
  const list = isMap(peers) ? (peers as Peers).values() : (peers as Iterable<Peer>)
  const map = frozenMap([...list].map((peer) => [peer.pid, peer] as const))
  return concat(of(map), NEVER)
}
