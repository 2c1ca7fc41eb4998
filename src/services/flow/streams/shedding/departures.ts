/** Callers that leave before their answer. */
import type { Mesh } from '../../association/mesh.ts'
import { MESSAGE } from '../../association/packet.ts'
import type { Call } from '../calling/call.ts'
import { isLongWait } from './shedding.ts'

/**
 * Reports a departure to both queues that the call has passed. One that a new call follows at once
 * may be a change of mind, so it counts only with the evidence of `HiddenTimeout`.
 */
export class Departures {
  readonly #mesh: Pick<Mesh, 'environment' | 'slicer'>
  /**
   * The calls that were left in this task, each with the count of `TimeSlicer.begun` at that
   * moment.
   */
  readonly #left = new Map<Call, number>()

  constructor(mesh: Pick<Mesh, 'environment' | 'slicer'>) {
    this.#mesh = mesh
  }

  /** Notes that a subscriber leaves before any answer. */
  left(call: Call): void {
    const { association, placement, id } = call
    if (association === undefined || placement?.waitedMs === undefined) return
    if (!isLongWait(call.waitedMs, placement.timeoutMs)) return
    const { environment, slicer } = this.#mesh
    this.#left.set(call, slicer.begun)
    environment.microtask(() => {
      const isReplaced = !this.#left.delete(call)
      if (!placement.results.left(placement, isReplaced, environment.monotonicMs())) return
      if (!association.isEnded) association.send([MESSAGE.cancel, id, 'left'])
    })
  }

  /** Notes a new call. A retry replaces nothing, and neither does the call of another handler. */
  started({ setup }: Call): void {
    if (this.#left.size === 0) return
    for (const [call, begun] of this.#left) {
      const { service, history } = call.setup
      const isRetry = history !== undefined && history === setup.history
      if (begun === this.#mesh.slicer.begun && service.wire === setup.service.wire && !isRetry)
        this.#left.delete(call)
    }
  }
}
