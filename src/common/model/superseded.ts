/** Recognizes a process whose pid a newer process has taken. */

/** Nodes of every release recognize the refusal by these words, so they are part of the wire. */
const NEWER = 'a newer process'

/** Returns the detail of the refusal `superseded`. */
export function describeSuperseded(pid: number): string {
  return `${NEWER} is running as node ${pid}`
}

/** Returns whether the reason of a link is a peer's refusal `superseded`. */
export function isSuperseded(reason: string | null | undefined): boolean {
  return reason?.startsWith(`superseded: ${NEWER}`) === true
}
