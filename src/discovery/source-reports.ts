/** Reports each failure of a source once. */
import type { DiscoveringNode, DiscoveryEvent } from '../common/ports/discovering-node.ts'
import type { ClusterError } from '../common/model/cluster-error.ts'
import { describePidTaken } from '../common/model/node-event.ts'
import { describeDiscovery } from '../common/ports/discovering-node.ts'
import { systemEnvironment } from '../common/runtime/system.ts'

/** What one subscription of a source has reported. */
export class SourceReports {
  readonly #report: (event: DiscoveryEvent) => void
  #failure: string | undefined

  /** @param node without one, failures are warnings of the process */
  constructor(node: DiscoveringNode | undefined) {
    this.#report =
      node === undefined
        ? (event) => systemEnvironment.warn?.(describeDiscovery(event))
        : (event) => node.report(event)
  }

  /**
   * Reports a failure, unless it is the last one.
   *
   * @param kind equal for the same failure, whose message may differ: a look-up fails by a timeout
   *   now, and by a refusal the next time
   */
  failed(error: ClusterError, kind = error.message): void {
    if (this.#failure === kind) return
    this.#failure = kind
    this.#report({ type: 'discovery-failed', error })
  }

  /** The next failure is reported, whichever it is. */
  works(): void {
    this.#failure = undefined
  }

  /** Reports that members claim one pid. */
  pidTaken(pid: number, endpoints: readonly string[]): void {
    const detail = describePidTaken(pid, endpoints)
    this.#report({ type: 'pid-taken', pid, endpoints, detail })
  }
}
