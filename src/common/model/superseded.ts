/** Recognizes a process whose pid a newer process has taken. */

/** Returns whether the reason of a link is a peer's refusal `superseded`. */
export function isSuperseded(reason: string | null | undefined): boolean {
  return reason?.startsWith('superseded: a newer process') === true
}
