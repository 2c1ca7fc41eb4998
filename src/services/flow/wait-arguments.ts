/** The arguments that `whenPublished`, `whenShared` and `whenTracked` have in common. */
import { invalidArgument, numberFrom } from '../../common/model/check-arguments.ts'
import { type TopicDefinition, checkDefinition } from './definitions.ts'

/**
 * The default `timeoutMs`. It is that of a request, which the caller is usually about to answer.
 */
export const WAIT_TIMEOUT_MS = 5_000
export const WAIT_OPTIONS = { optional: { timeoutMs: numberFrom({ min: 0 }) } }

/** Checks the definition of a topic, and points a caller with a presence to `whenTracked`. */
export function checkTopic(call: string, definition: TopicDefinition): void {
  if ((definition?.kind as string) === 'presence')
    throw invalidArgument(call, [`definition: "${definition.name}" is a presence: use whenTracked`])
  checkDefinition(call, definition, 'topic')
}
