/** Runs beside the manual's store sample: replies to everything, and pauses the node for work. */
import { boundedMergeMap, replyWith } from 'rx-cluster'
import { filter } from 'rxjs'

/**
 * @param {import('rx-cluster').ClusterNode} node
 * @param {import('rx-cluster/raft').Store} store
 */
export function runApplication(node, store) {
  const seen = []
  let pauses = 0
  const status = replyWith(node, ({ msg }) => {
    seen.push(msg)
    return { seen, pauses }
  })
  const work = boundedMergeMap(({ msg }) => store.put(`done/${node.pid}/${msg}`, msg), {
    bufSize: 2,
    concurrency: 1,
    overflow: { pause: node },
  })
  node.inbox.pipe(status).subscribe()
  node.inbox
    .pipe(
      filter(({ msg }) => typeof msg === 'number'),
      work,
    )
    .subscribe()
  node.inbox.subscribe(() => (pauses += node.stats().pauses))
}
