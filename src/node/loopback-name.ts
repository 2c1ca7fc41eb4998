/** Warns if a node's own host name makes it listen on loopback, as with Debian's 127.0.1.1. */
import { concatMap, distinct, filter, map, mergeMap, take, takeUntil } from 'rxjs'
import { isLoopback, parseHostEndpoint } from '../common/model/endpoint.ts'
import type { ClusterNode } from './cluster-node.ts'
import { loadNetAddress } from './lazy-modules.ts'

/**
 * If the host name in `bind` resolved to loopback, warns once, as soon as the node has a peer on
 * another machine.
 *
 * @param bind the configured listening address
 * @param bound the actual listening address
 */
export function warnOfLoopbackName(
  node: ClusterNode,
  bind: string,
  bound: string,
  warn: (message: string) => void,
): void {
  const own = parseHostEndpoint(bind)
  if (own === undefined || isLoopback(bind) || !isLoopback(bound)) return
  const message =
    `node ${node.pid} listens at ${bound}, because "${own.host}" resolves to loopback here, so its ` +
    `peers on other machines cannot reach it: set its "bind" to "${own.scheme}://*:${own.port}"`
  node.peers
    .pipe(
      mergeMap((peers) => peers.values()),
      filter(({ endpoint }) => !isLoopback(endpoint)),
      map(({ endpoint }) => parseHostEndpoint(endpoint)?.host ?? own.host),
      distinct(),
      concatMap(isOtherMachine),
      filter(Boolean),
      take(1),
      takeUntil(node.closing),
    )
    .subscribe(() => warn(message))
}

async function isOtherMachine(host: string): Promise<boolean> {
  const { listenAddressOf } = await loadNetAddress()
  // Treat an unresolvable name as another machine. The link to that peer reports the error.
  return listenAddressOf({ scheme: 'tcp', host, port: 0 }).then(
    (address) => 'host' in address && !address.host.startsWith('127.'),
    () => true,
  )
}
