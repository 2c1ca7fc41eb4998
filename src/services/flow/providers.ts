/** The creation function `providers`. */
import { type Observable, distinctUntilChanged } from 'rxjs'
import { isObject } from '../../common/base/fields.ts'
import { type Rule, checkArgument } from '../../common/model/check-arguments.ts'
import type { Pid } from '../../common/model/pid.ts'
import { A_TEXT } from '../../common/handlers/service-rules.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import { inSubscriberContext } from '../../common/runtime/subscriber-context.ts'
import { flowOf } from './flow.ts'
import { serviceId } from './streams/shared/service-id.ts'

const A_SERVICE: Rule = {
  expected: 'a definition returned by defineStream or defineRequest',
  accepts: (value) => isObject(value) && A_TEXT.accepts(value['name']) && 'request' in value,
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
