/** A job for the tests of `onOneNode`. */
import { NEVER, type Observable, finalize } from 'rxjs'
import { type ClusterNode, onOneNode } from '../../../src/index.ts'

/** Notes where the job runs, and the most copies at one time. */
export class Cron {
  readonly running = new Set<ClusterNode>()
  most = 0
  starts = 0

  readonly of = (node: ClusterNode): Observable<never> =>
    onOneNode(node, 'cron', () => {
      this.starts++
      this.most = Math.max(this.most, this.running.add(node).size)
      return NEVER.pipe(finalize(() => this.running.delete(node)))
    })

  readonly main = (node: ClusterNode) => void this.of(node).subscribe()
}
