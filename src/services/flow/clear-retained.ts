/** The function `clearRetained`. */
import { invalidArgument } from '../../common/model/check-arguments.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import type { TopicDefinition } from './definitions.ts'
import { retainedTopicOf } from './retained/retained-topics.ts'
import { openFlowOf } from './publish.ts'

/**
 * Removes the retained messages of a subject from all nodes. `retainedMap` emits the removal, and
 * `listen` does not. The removal is itself retained, so an unreachable node applies it when it
 * returns.
 *
 *     clearRetained(node, Prices, 'ACME')
 *
 * @throws ClusterError `INVALID_ARGUMENT` for a pattern or a topic without `retain`, and `CLOSED`
 * if
 *   the node has closed
 */
export function clearRetained(
  node: Mailbox<unknown, never>,
  definition: TopicDefinition,
  subject: string,
): void {
  const flow = openFlowOf('clearRetained', node, definition, subject)
  if (definition.retain === undefined) {
    throw invalidArgument('clearRetained', [`definition: topic "${definition.name}" has no retain`])
  }
  const topic = retainedTopicOf('clearRetained', node, flow, definition)
  const end = flow.publishers.announce(definition.name)
  try {
    const refusal = topic.publish(subject, undefined)
    if (refusal !== undefined)
      throw invalidArgument('clearRetained', [`subject: ${refusal.detail}`])
  } finally {
    end()
  }
}
