/** The protocol `counter`: a counter that is replicated to the disks of all nodes. */
import { debounceTime, distinctUntilChanged, ignoreElements, map, merge, mergeMap } from 'rxjs'
import type { Observable } from 'rxjs'
import type { OpenReplica } from '../../../../src/raft/replication/live-replica.ts'
import type { Pid } from '../../../../src/common/model/pid.ts'
import type { Protocol } from '../../../../src/testing/simulation/world.ts'
import { openReplica } from '../../../../src/raft.ts'
import { simStorage } from '../../../../src/testing/simulation/disk/sim-storage.ts'

/** A command that is no number. */
interface Order {
  readonly transfer?: Pid
  readonly snapshot?: true
  readonly add?: readonly Pid[]
  readonly remove?: readonly Pid[]
  readonly replace?: readonly Pid[]
}

/** Adds each command, and emits who leads, and the count as this node knows it. */
export const counter: Protocol<unknown> = (node, local, commands) => {
  const replica = openReplica(node, {
    group: 'counter',
    members: [node.pid, ...node.peers.value.keys()],
    storage: simStorage(local),
    machine: {
      initial: () => ({ count: 0 }),
      apply: (state: { count: number }, by: number) => (state.count += by),
    },
  })
  const values = merge(replica.status, replica.applied).pipe(
    // A restarted node applies its whole log at once.
    debounceTime(50),
    map(() => {
      // A local read would wait while the replica has no committed state, and hide its status.
      const { count } = (replica as OpenReplica<{ count: number }, number, number>).state
      const { leader, isRecovering, isExcluded, voters } = replica.status.value
      const isWhole = voters.length === node.peers.value.size + 1 || voters.length === 0
      const members = isWhole ? '' : `, voters ${voters.join(' ')}`
      const who = leader === undefined ? 'no leader' : `node ${leader} leads`
      const state = isExcluded ? ', excluded' : isRecovering ? ', recovering' : ''
      return `${who}: ${count}${members}${state}`
    }),
    distinctUntilChanged(),
  )
  const proposals = commands.pipe(
    mergeMap((command): Observable<unknown> => {
      if (typeof command === 'number') return replica.propose(command)
      const { transfer, snapshot, add = [], ...change } = command as Order
      if (transfer !== undefined) return replica.transfer(transfer)
      if (snapshot === true) return replica.snapshot()
      const peers = add.flatMap((pid) => node.peers.value.get(pid) ?? [])
      return replica.change({ ...change, add: peers })
    }),
    ignoreElements(),
  )
  return merge(values, proposals)
}
