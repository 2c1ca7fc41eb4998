/** The text form of roles, which stand for pids in a fault: `sender[append]`, `[old]`. */

/** The sender or receiver of the last message of a name, or a node that was given a name. */
export const ROLE = /(sender|receiver)?\[([^\s[\]]+)\]/g
/** `name 2 old`, once its role has been replaced. */
export const NAMING = /^name (\d+) ([^\s[\]]+)$/
/** A fault that waits for a message, and has a bare `sender` or `receiver` in place of a pid. */
export const WAITING =
  /^(?<fault>.*\b(?:sender|receiver)\b(?!\[).*) after (?:next|(?<nth>[1-9]\d*)(?:st|nd|rd|th)) (?<name>\S+)(?: (?<from>\d+|\*)>(?<to>\d+|\*))?$/
/** An end of the envelope that a fault has waited for. */
export const END = /\b(?:sender|receiver)\b/g
/** A fault of a process that ends by itself, such as `crash 2 for 5ms`. */
export const TEMPORARY = /^(crash|power-off|pause) \S+ for \S+$/

/**
 * Returns a fault that is valid if this one is, with some pid in place of each role; undefined if the
 * text has no role.
 */
export function withExamplePids(text: string): string | undefined {
  const resolved = text.replaceAll(ROLE, '1')
  const waiting = WAITING.exec(resolved)?.groups?.['fault']?.replaceAll(END, '1')
  if (NAMING.test(waiting ?? resolved)) return 'heal'
  if (waiting === undefined) return resolved === text ? undefined : resolved
  return TEMPORARY.test(waiting) ? `${waiting} after next envelope` : waiting
}
