/**
 * Writes and recognizes the `superseded` refusal, which means that a newer process has taken a pid.
 */

/**
 * The start of the refusal's text. Do not change it: other nodes match these words, so they are
 * part of the wire protocol.
 */
const NEWER = 'a newer process'

/** Returns the `detail` text of a `superseded` refusal. */
export function describeSuperseded(pid: number): string {
  return `${NEWER} is running as node ${pid}`
}

/** Returns whether a link's `reason` shows that the peer refused this node as `superseded`. */
export function isSuperseded(reason: string | null | undefined): boolean {
  return reason?.startsWith(`superseded: ${NEWER}`) === true
}
