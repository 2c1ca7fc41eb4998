/** The wire format of a request with a definition: `{ request: name, value }`. */

/**
 * The message of a request with a definition. Its reply refers to it by `re`. This format is public
 * and must not change.
 */
export interface RequestMessage<Value = unknown> {
  /** The name of the definition. */
  readonly request: string
  readonly value: Value
}

/** Returns whether a message is a `RequestMessage`. If `name` is given, it must match too. */
export function isRequestMessage(msg: unknown, name?: string): msg is RequestMessage {
  if (typeof msg !== 'object' || msg === null) return false
  const { request } = msg as Partial<RequestMessage>
  if (typeof request !== 'string' || !('value' in msg) || Object.keys(msg).length !== 2)
    return false
  return name === undefined || request === name
}
