/** What must finish before `ClusterModule` closes a node. */

interface NodeUsers {
  readonly servers: Set<{ close(): Promise<void> }>
  /** Emitted events that are on their way. These promises never reject. */
  readonly events: Set<Promise<unknown>>
}

const users = new WeakMap<object, NodeUsers>()

/** Servers and clients are created outside the injector, so they register here. */
export function usersOf(node: object): NodeUsers {
  const found = users.get(node) ?? { servers: new Set(), events: new Set() }
  users.set(node, found)
  return found
}
