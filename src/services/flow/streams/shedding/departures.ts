/** Tracks callers that unsubscribe before their answer, which may indicate a timeout. */
import type { Mesh } from '../../association/mesh.ts'
import { MESSAGE } from '../../association/packet.ts'
import type { Call } from '../calling/call.ts'
import { isLongWait } from './shedding.ts'

/**
 * Reports an early unsubscription to the load shedding of both the caller and the provider. If a
 * new call follows at once, as with `switchMap`, it counts only if `HiddenTimeout` detects a
 * timeout.
 */
export class Departures {
  readonly #mesh: Pick<Mesh, 'environment' | 'slicer'>
  /** Maps each call unsubscribed in this task to the value of `TimeSlicer.begun` at that moment. */
  readonly #left = new Map<Call, number>()

  constructor(mesh: Pick<Mesh, 'environment' | 'slicer'>) {
    this.#mesh = mesh
  }

  /** Records that a subscriber has unsubscribed before any answer. */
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

  /**
   * Checks whether a new call replaces a call just unsubscribed. Retries and other handlers' calls
   * do not.
   */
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
