/** The nodes that a config names. */
import type { Config, Member } from '../../node/config/config.ts'
import type { Pid } from '../../common/model/pid.ts'
import { isLoopback, provesPids } from '../../common/model/endpoint.ts'

/** A node that the config names. One that it names alone may have any pid. */
export type NamedNode = Omit<Member, 'pid'> & { readonly pid: Pid | 'any' }

/** Returns the members of a config, or the one node that it names alone. */
export function namedNodes({ members, self }: Config): readonly NamedNode[] {
  return self === undefined ? [...members.values()] : [{ ...self, pid: 'any' }]
}

/** Returns the nodes that other machines can reach, or that are on other machines. */
export function exposedNodes(config: Config): readonly NamedNode[] {
  return namedNodes(config).filter(({ bind, endpoint }, _, { length }) => {
    if (provesPids(bind)) return false
    return !isLoopback(bind) || (length > 1 && !isLoopback(endpoint))
  })
}
