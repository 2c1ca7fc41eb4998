/**
 * Events that one instance handles, such as the steps of a saga. `run` performs one step, and may
 * `emit` the next.
 *
 * `node.close()` does not wait for a request that no handler awaits, and fails it with `CLOSED`. So
 * at a shutdown, first stop the sources of new events, such as the HTTP server. Then await
 * `stop()`, which leaves new events to the other instances, and waits for the running steps and the
 * events that they emit. Close the node last.
 *
 * The steps fail as any request does. When all instances stop at once, the next steps fail after 5
 * s. If a saga must finish, keep its progress in a database or the store.
 */
import { type ClusterNode, defineRequest, handle, oneOf, request } from 'rx-cluster'
import { Subject, lastValueFrom } from 'rxjs'
import { z } from 'zod'

const OrderEvent = z.object({ type: z.string(), orderId: z.string() })
type OrderEvent = z.infer<typeof OrderEvent>
const Step = defineRequest({ name: 'order-step', request: OrderEvent, reply: z.null() })

export function orderEvents(node: ClusterNode, run: (event: OrderEvent) => Promise<void>) {
  const until = new Subject<void>()
  const steps = handle(node, Step, ({ msg }) => run(msg).then(() => null), { offer: true, until })
  const drained = lastValueFrom(steps, { defaultValue: null })
  const pending = new Set<Promise<unknown>>()

  function emit(event: OrderEvent): void {
    const handled = request(node, oneOf({ key: event.orderId }), Step, event)
      .catch((error) => console.error('a step has failed', event, error))
      .finally(() => pending.delete(handled))
    pending.add(handled)
  }

  async function stop(): Promise<void> {
    until.next()
    await drained
    await Promise.all(pending)
  }
  return { emit, stop }
}
