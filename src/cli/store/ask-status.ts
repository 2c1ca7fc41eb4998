/** The status request with which commands find and describe a store's members. */
import type { Observable } from 'rxjs'
import type { Pid } from '../../common/model/pid.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { groupChannel } from '../../common/ports/node-services.ts'
import { request } from '../../services/requests/request.ts'
import { type StoreReply, storeRequests } from '../../raft/store/client/shared/store-requests.ts'

/** Asks a node for the status of its replica. A node without a replica never replies. */
export function askStatus(
  node: ClusterNode,
  pid: Pid,
  group: string,
  timeoutMs: number,
): Observable<{ readonly pid: Pid; readonly msg: StoreReply }> {
  const channel = groupChannel(node, 'store', group)
  return request(channel, pid, storeRequests(group), { type: 'status' }, { timeoutMs })
}
