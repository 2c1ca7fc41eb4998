/** The arguments that `whenPublished`, `whenShared` and `whenTracked` have in common. */
import { invalidArgument, numberFrom } from '../../common/model/check-arguments.ts'
import { type TopicDefinition, checkDefinition } from './definitions.ts'

/**
 * The default `timeoutMs`. It equals a request's timeout, because the caller is usually answering
 * one.
 */
export const WAIT_TIMEOUT_MS = 5_000
export const WAIT_OPTIONS = { optional: { timeoutMs: numberFrom({ min: 0 }) } }

/** Validates a topic definition. For a presence definition, the error suggests `whenTracked`. */
export function checkTopic(call: string, definition: TopicDefinition): void {
  if ((definition?.kind as string) === 'presence')
    throw invalidArgument(call, [`definition: "${definition.name}" is a presence: use whenTracked`])
  checkDefinition(call, definition, 'topic')
}
