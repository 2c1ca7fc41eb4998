/** The functions `oneOf` and `synced`. */
import { type Observable, throwIfEmpty } from 'rxjs'
import { A_STRING, checkOptions } from '../model/check-arguments.ts'
import { ClusterError } from '../model/cluster-error.ts'
import type { OneOf } from '../ports/flow-port.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import { flowOf } from './flow.ts'

const OPTIONS = { optional: { key: A_STRING } }

/**
 * Addresses a request or a stream to any node that offers it, this one included.
 *
 *     request(node, oneOf(), Price, 'gold')
 *     observe(node, oneOf({ key: user }), Feed, user)
 *
 * Without a key, it is the provider with the fewest pending calls of this node. With a key, it is
 * the same provider for every caller that sees the same providers. That is affinity and not mutual
 * exclusion: in a partition, a key has a provider on each side.
 *
 * @throws ClusterError `INVALID_ARGUMENT` for a key that is not a string
 */
export function oneOf(options: { readonly key?: string | undefined } = {}): OneOf {
  checkOptions('oneOf', options, OPTIONS)
  return { type: 'one-of', key: options.key }
}

/**
 * Emits once and completes when this node knows the listeners, offers and presences of every
 * reachable peer. Await it before the first `publish`, which reaches only known listeners.
 *
 *     await firstValueFrom(synced(node))
 *
 * It does not wait for peers that are down: `node.ready()` does. Errors with `CLOSED`.
 */
export function synced(node: Mailbox<unknown, never>): Observable<void> {
  const flow = flowOf('synced', node)
  return flow
    .whileOpen<void>((subscriber) => flow.directory.synced().subscribe(subscriber))
    .pipe(throwIfEmpty(() => new ClusterError('CLOSED', `node ${node.pid} was closed`)))
}
