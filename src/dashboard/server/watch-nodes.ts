/** Watches the nodes in the config, and the nodes discovered from their peer lists. */
import { Observable, Subscription, interval } from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'
import { STATUS_MS } from '../../status/node-status.ts'
import { type Peer, regularPids } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { NodeView } from './view.ts'
import { watchNode } from './watch-node.ts'

/**
 * Maximum number of discovered nodes to watch. Reports grow quadratically, and a NATS cluster can
 * have thousands of nodes.
 */
const DISCOVERED_MAX = 256

/** A node's peers, and which of them it reaches. */
interface ReportingNode {
  readonly peers: readonly Peer[]
  readonly reached: ReadonlySet<Pid>
}

/**
 * Emits every report. Emits the state `removed` for a discovered node that has stopped reporting
 * and is in no node's peer list.
 */
export function watchNodes(
  client: ClusterNode,
  discoveredMax: number = DISCOVERED_MAX,
): Observable<NodeView> {
  return new Observable((subscriber) => {
    const configured = client.peers.value
    const reportingNodes = new Map<Pid, ReportingNode>()
    const discovered = new Map<Pid, { readonly address: string; readonly watch: Subscription }>()
    const onReport = (node: NodeView): void => {
      const { pid, status } = node
      if (status === undefined) reportingNodes.delete(pid)
      else {
        const reached = new Set(status.links.flatMap(([to, state]) => (state === 'up' ? to : [])))
        reportingNodes.set(pid, {
          peers: status.peers ?? reportingNodes.get(pid)?.peers ?? [],
          reached,
        })
      }
      subscriber.next(node)
    }
    const add = (peer: Peer): void => {
      const { pid } = peer
      const [address, watch] = [JSON.stringify(peer), new Subscription()]
      if (discovered.get(pid)?.address === address) return
      discovered.get(pid)?.watch.unsubscribe()
      discovered.set(pid, { address, watch })
      subscriber.add(watch)
      if (
        client.peers.value.size - configured.size >= discoveredMax &&
        !client.peers.value.has(pid)
      ) {
        const problem =
          `the limit of ${discoveredMax} discovered nodes has been reached: add this node to ` +
          'the config'
        return onReport({ pid, state: 'no data', problem })
      }
      try {
        client.addPeer(peer)
        watch.add(watchNode(client, pid).subscribe(onReport))
      } catch (error) {
        onReport({ pid, state: 'no data', problem: messageOf(error) })
      }
    }
    const reconcile = (): void => {
      if (reportingNodes.size === 0) return
      const listed = listedPeers(reportingNodes.values())
      for (const [pid, peer] of listed) {
        if (pid !== client.pid && !configured.has(pid) && !reportingNodes.has(pid)) add(peer)
      }
      for (const [pid, { watch }] of discovered) {
        if (listed.has(pid) || reportingNodes.has(pid)) continue
        watch.unsubscribe()
        discovered.delete(pid)
        client.removePeer(pid)
        onReport({ pid, state: 'removed' })
      }
    }
    for (const pid of regularPids(configured)) {
      subscriber.add(watchNode(client, pid).subscribe(onReport))
    }
    return interval(STATUS_MS).subscribe(reconcile)
  })
}

/** Merges the nodes' peer lists. If they disagree about an address, a working one wins. */
function listedPeers(reportingNodes: Iterable<ReportingNode>): Map<Pid, Peer> {
  const listed = new Map<Pid, Peer>()
  for (const { peers, reached } of reportingNodes) {
    for (const peer of peers) {
      if (reached.has(peer.pid) || !listed.has(peer.pid)) listed.set(peer.pid, peer)
    }
  }
  return listed
}
