/** The nodes that a config describes. */
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Config, Member } from '../../node/config/config.ts'
import type { Pid } from '../../common/model/pid.ts'
import { isLoopback, parseHostEndpoint, provesPids } from '../../common/model/endpoint.ts'

/** A node in a config. The pid is `any` if the config describes only one node (`self`). */
export type NamedNode = Omit<Member, 'pid'> & { readonly pid: Pid | 'any' }

/** Returns the members of a config, or its only node (`self`). */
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

/** Returns warnings for addresses that are well-formed, but cannot work. */
export function endpointWarnings({ endpoint, bind }: NamedNode): string[] {
  if (parseHostEndpoint(endpoint)?.host.includes('@')) {
    return [`nobody can connect to ${endpoint}: remove the user name from it`]
  }
  // Skip names that begin with `@`: an abstract socket has no file.
  const [, path] = /^ipc:\/\/([^@].*)/.exec(bind) ?? []
  if (path === undefined || existsSync(dirname(path))) return []
  return [`${bind} cannot be bound: the directory ${dirname(path)} does not exist`]
}
