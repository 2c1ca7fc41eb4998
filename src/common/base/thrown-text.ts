/**
 * Safely converts thrown values to text. A thrown value can be anything, such as an object without
 * a prototype, or a peer's message that a handler rethrows. Even its getters and `toString` may
 * throw.
 */

/** Returns the message of an error, and any other value as a text. Never throws. */
export function messageOf(thrown: unknown): string {
  const message = textProperty(thrown, 'message')
  return message ?? toText(thrown)
}

/** Converts a value to a text as `String` does. Never throws. */
export function toText(value: unknown): string {
  try {
    return String(value)
  } catch {
    return 'a value that cannot be converted to a string'
  }
}

/** Returns a property if it is a string, and undefined otherwise. Never throws. */
export function textProperty(value: unknown, name: string): string | undefined {
  try {
    // Use `?.` although there is a `catch`: callers often pass undefined, and catching a
    // `TypeError` costs more than a whole request.
    const property = (value as Readonly<Record<string, unknown>> | undefined)?.[name]
    return typeof property === 'string' ? property : undefined
  } catch {
    return undefined
  }
}
