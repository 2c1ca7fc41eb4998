/** The nodes that a config names. */
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Config, Member } from '../../node/config/config.ts'
import type { Pid } from '../../common/model/pid.ts'
import { isLoopback, parseHostEndpoint, provesPids } from '../../common/model/endpoint.ts'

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

/** Describes the addresses of a node that are well-formed, but cannot work. */
export function endpointWarnings({ endpoint, bind }: NamedNode): string[] {
  if (parseHostEndpoint(endpoint)?.host.includes('@')) {
    return [`nobody can connect to ${endpoint}: remove the user name from it`]
  }
  // A name that begins with `@` is that of an abstract socket, which has no file.
  const [, path] = /^ipc:\/\/([^@].*)/.exec(bind) ?? []
  if (path === undefined || existsSync(dirname(path))) return []
  return [`${bind} cannot be bound: the directory ${dirname(path)} does not exist`]
}
