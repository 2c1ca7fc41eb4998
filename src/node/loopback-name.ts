/** Warns of a node whose own host name has made it listen on loopback, as Debian's 127.0.1.1 does. */
import { concatMap, distinct, filter, map, mergeMap, take, takeUntil } from 'rxjs'
import { isLoopback, parseHostEndpoint } from '../common/model/endpoint.ts'
import type { ClusterNode } from './cluster-node.ts'
import { loadNetAddress } from './lazy-modules.ts'

/**
 * Warns once, as soon as such a node has a peer on another machine.
 *
 * @param bind where the node was told to listen
 * @param bound where it does listen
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
  // A name that does not resolve is none of this machine's, and its link reports the error.
  return listenAddressOf({ scheme: 'tcp', host, port: 0 }).then(
    (address) => 'host' in address && !address.host.startsWith('127.'),
    () => true,
  )
}
