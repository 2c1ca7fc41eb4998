/** The syntax of roles: placeholders for pids in a fault, such as `sender[append]` or `[old]`. */

/**
 * Matches a role. `sender[x]` and `receiver[x]` refer to the last message called `x`, and a bare
 * `[x]` to the node that was named `x`.
 */
export const ROLE = /(sender|receiver)?\[([^\s[\]]+)\]/g
/**
 * Matches a fault that names a node, such as `name 2 old`, after its role was replaced by a pid.
 */
export const NAMING = /^name (\d+) ([^\s[\]]+)$/
/**
 * Matches a fault that waits for a message, and has a bare `sender` or `receiver` in place of a
 * pid.
 */
export const WAITING =
  /^(?<fault>.*\b(?:sender|receiver)\b(?!\[).*) after (?:next|(?<nth>[1-9]\d*)(?:st|nd|rd|th)) (?<name>\S+)(?: (?<from>\d+|\*)>(?<to>\d+|\*))?$/
/**
 * Matches a bare `sender` or `receiver`. These words refer to the two ends of the envelope that a
 * fault waited for.
 */
export const END = /\b(?:sender|receiver)\b/g
/** Matches a process fault with a duration, such as `crash 2 for 5ms`. */
export const TEMPORARY = /^(crash|power-off|pause) \S+ for \S+$/

/**
 * Converts a fault with roles into an ordinary fault with example pids, so that the ordinary parser
 * can validate the syntax. Returns undefined if the text neither has a role nor gives a node a
 * name.
 */
export function withExamplePids(text: string): string | undefined {
  const resolved = text.replaceAll(ROLE, '1')
  const waiting = WAITING.exec(resolved)?.groups?.['fault']?.replaceAll(END, '1')
  if (NAMING.test(waiting ?? resolved)) return 'heal'
  if (waiting === undefined) return resolved === text ? undefined : resolved
  return TEMPORARY.test(waiting) ? `${waiting} after next envelope` : waiting
}
