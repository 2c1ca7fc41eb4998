/** The events of a node, for the library's own logs and reports. */
import { Observable } from 'rxjs'
import type { EventMessage } from '../model/diagnostic-message.ts'
import type { NodeEvent } from '../model/node-event.ts'
import { CHANNELS } from './diagnostics.ts'

/**
 * Emits the same events as `node.events`, but does not count as a subscriber, because a node throws
 * some errors only if the application is not subscribed. It never completes.
 */
export function watchEvents(node: object): Observable<NodeEvent> {
  return new Observable((subscriber) => {
    const channels = [CHANNELS.event, CHANNELS.link]
    const onMessage = (message: unknown): void => {
      const { mailbox, event } = message as EventMessage
      if (mailbox === node) subscriber.next(event)
    }
    for (const channel of channels) channel.subscribe(onMessage)
    return () => channels.forEach((channel) => channel.unsubscribe(onMessage))
  })
}
