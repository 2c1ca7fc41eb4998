/** Uses of the types that compile with 0.4.0 or with 0.5.0, and the remedies of the upgrade guide. */
import type { TopicMessage } from 'rx-cluster'
import type { Store } from 'rx-cluster/raft'
import { type AsyncProtocol, type Scenario, type SimulatedLocal, simulate } from 'rx-cluster/testing'
import { NEVER, concatMap, of } from 'rxjs'

declare const store: Store
declare const protocol: AsyncProtocol

// 0.4.0
of('a/', 'b/').pipe(concatMap(store.deletePrefix.bind(store)))
simulate({ peers: 1, protocol: (node, local) => (protocol(node, { ...local, shared: new Map() }), NEVER) }, () => {})
export interface Row extends Omit<TopicMessage<string>, 'id'> {
  readonly id: number
}

// 0.5.0
export const inParts: Parameters<Store['deletePrefix']>[1] = { atomic: false }
// @ts-expect-error the option has a name
store.deletePrefix('a/', false)
export const wrapped: Pick<Store, 'deletePrefix'> = {
  deletePrefix: (prefix, options) => store.deletePrefix(prefix, { ...options, atomic: options?.atomic }),
}
export const protocols: AsyncProtocol[] = [
  (_node, { output, report, ...rest }) => void [output(rest.pid), report(rest.shared)],
  (_node, local: SimulatedLocal) => local.output(1),
  (node, local) => protocol(node, { ...local, output: (value) => local.output([value]) }),
  // @ts-expect-error the arguments keep their types
  (_node, local) => local.sharde,
]
export const report = (local: Parameters<AsyncProtocol>[1]) => local.report(1)
export const wait = (world: Parameters<NonNullable<Scenario['checks']>>[0]) => world.sleep(1)
export const idOf = ({ id }: TopicMessage): string | undefined => id
