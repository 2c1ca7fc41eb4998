/**
 * Texts of what was thrown, which may be any value: an object without a prototype, or one that a
 * peer has sent and a handler throws again. Its getters and its `toString` may throw.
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

/** Returns a property that is a text; undefined where there is none. Never throws. */
export function textProperty(value: unknown, name: string): string | undefined {
  try {
    // Most callers have no value, and a caught TypeError costs more than a whole request.
    const property = (value as Readonly<Record<string, unknown>> | undefined)?.[name]
    return typeof property === 'string' ? property : undefined
  } catch {
    return undefined
  }
}
