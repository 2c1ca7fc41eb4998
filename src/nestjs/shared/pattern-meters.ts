/**
 * Caches the meters of a service's patterns, to avoid building and hashing a name for each call.
 */
import type { CallMeter } from '../../services/flow/call-meters.ts'
import { flowOf } from '../../services/flow/flow.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'

/**
 * The meters of a service's client or server side. The node's limit on meters also bounds this
 * cache.
 */
export class PatternMeters {
  readonly #node: ClusterNode
  readonly #side: CallMeter['side']
  readonly #service: string
  readonly #known = { request: new Map<string, CallMeter>(), event: new Map<string, CallMeter>() }

  constructor(node: ClusterNode, side: CallMeter['side'], service: string) {
    this.#node = node
    this.#side = side
    this.#service = service
  }

  of(kind: 'request' | 'event', pattern: string): CallMeter {
    return this.#known[kind].get(pattern) ?? this.#add(kind, pattern)
  }

  #add(kind: 'request' | 'event', pattern: string): CallMeter {
    const user = this.#side === 'caller' ? 'ClusterClient' : 'ClusterServer'
    const name = `${this.#service}/${pattern}`
    const meter = flowOf(user, this.#node).meters.of(this.#side, kind, name)
    if (meter.name === name) this.#known[kind].set(pattern, meter)
    return meter
  }
}
