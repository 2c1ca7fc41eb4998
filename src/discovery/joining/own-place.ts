/** Where a joining node listens. */
import { type Observable, catchError, concatMap, defer, map, of } from 'rxjs'
import { isClusterError } from '../../common/model/cluster-error.ts'
import { type HostEndpoint, formatEndpoint } from '../../common/model/endpoint.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { internalsOf } from '../../node/node-internals.ts'
import type { JoinSettings } from './join-options.ts'
import type { Locate } from './own-address.ts'

/** A node that had to choose its address before DNS listed it moves there, and keeps its pid. */
export class OwnPlace {
  /** Where the others reach the node. */
  endpoint: HostEndpoint
  readonly #node: ClusterNode
  readonly #settings: JoinSettings
  readonly #locate: Locate | undefined

  constructor(node: ClusterNode, endpoint: HostEndpoint, settings: JoinSettings, locate?: Locate) {
    this.endpoint = endpoint
    this.#node = node
    this.#settings = settings
    this.#locate = locate
  }

  /** Emits whether the node has moved. Errors if it cannot listen at the better address. */
  follow(listed: readonly HostEndpoint[], isUnreached?: boolean): Observable<boolean> {
    const locate = this.#locate
    if (locate === undefined) return of(false)
    return defer(() => locate(listed, isUnreached)).pipe(
      concatMap((host) => (host === this.endpoint.host ? of(false) : this.#moveTo(host, 0))),
    )
  }

  #moveTo(host: string, slot: number): Observable<boolean> {
    const { scheme, port, portCount } = this.#settings
    const endpoint = { scheme, host, port: port + slot }
    return internalsOf(this.#node)
      .move(formatEndpoint(endpoint))
      .pipe(
        map(() => {
          this.endpoint = endpoint
          return true
        }),
        catchError((error: unknown) => {
          if (!isClusterError(error, 'ADDRESS_IN_USE') || slot + 1 === portCount) throw error
          return this.#moveTo(host, slot + 1)
        }),
      )
  }
}
