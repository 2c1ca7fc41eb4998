/** The functions `oneOf`, `providers` and `synced`. */
import { type Observable, distinctUntilChanged, throwIfEmpty } from 'rxjs'
import { isObject } from '../../common/base/fields.ts'
import {
  A_STRING,
  type Rule,
  checkArgument,
  checkOptions,
} from '../../common/model/check-arguments.ts'
import type { Pid } from '../../common/model/pid.ts'
import { A_TEXT } from '../../common/handlers/service-rules.ts'
import type { OneOf } from '../../common/ports/flow-port.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { inSubscriberContext } from '../../common/runtime/subscriber-context.ts'
import { flowOf } from './flow.ts'
import { serviceId } from './streams/shared/service-id.ts'
import { closedForGood } from '../../common/model/closed-error.ts'
import { marked } from '../../common/runtime/awaited-calls.ts'

const OPTIONS = { optional: { key: A_STRING } }
const A_SERVICE: Rule = {
  expected: 'a definition returned by defineStream or defineRequest',
  accepts: (value) => isObject(value) && A_TEXT.accepts(value['name']) && 'request' in value,
}

/**
 * Addresses a request or a stream to any node that offers it, including this node.
 *
 *     observe(node, oneOf({ key: user }), Feed, user)
 *
 * Without a key, `oneOf` picks the provider with the fewest pending calls from this node. It skips
 * providers that are failing or slow while the others are healthy. With a key, all callers that see
 * the same providers pick the same one. This gives affinity, not mutual exclusion: during a
 * partition, a key has a provider on each side.
 *
 * @throws ClusterError `INVALID_ARGUMENT` if the key is not a string
 */
export function oneOf(options: { readonly key?: string | undefined } = {}): OneOf {
  checkOptions('oneOf', options, OPTIONS)
  return { type: 'one-of', key: options.key }
}

/**
 * Emits the sorted pids of the nodes that offer a stream or a request, and emits them again after
 * each change.
 *
 *     providers(node, Price).subscribe((pids) => console.log(pids)) // [2, 3]
 *
 * These are the providers that `oneOf` chooses from. A provider leaves the list when it begins to
 * drain, or after it has been unreachable for a few seconds. The Observable completes when the node
 * closes.
 */
export function providers(
  node: Mailbox<unknown, never>,
  definition: { readonly name: string; readonly request: unknown },
): Observable<readonly Pid[]> {
  const flow = flowOf('providers', node)
  checkArgument('providers', 'definition', definition, A_SERVICE)
  const service = serviceId('reply' in definition ? 'request' : 'stream', definition.name)
  return flow
    .whileOpen<readonly Pid[]>((subscriber) =>
      flow.calls.router.providers(service.wire).subscribe(subscriber),
    )
    .pipe(
      distinctUntilChanged((a, b) => a === b, String),
      inSubscriberContext,
    )
}

/**
 * Emits once and completes when this node has received the listeners, offers and presence entries
 * of every reachable peer.
 *
 *     await firstValueFrom(synced(node))
 *
 * It does not wait for peers that are down; use `node.ready()` for that. It errors with `CLOSED` if
 * the node closes first.
 */
export function synced(node: Mailbox<unknown, never>): Observable<void> {
  const flow = flowOf('synced', node)
  const whenSynced = flow
    .whileOpen<void>((subscriber) => flow.directory.synced().subscribe(subscriber))
    .pipe(
      throwIfEmpty(() => closedForGood(`node ${node.pid} was closed`)),
      inSubscriberContext,
    )
  return marked('synced', whenSynced)
}
