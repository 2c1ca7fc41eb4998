/**
 * Encodes a channel's name in the `cluster` field of HELLO, after a NUL. A node without channel
 * support then refuses the connection as another cluster's. It would ignore a separate field, and
 * deliver to its main inbox.
 */

const SEPARATOR = '\0'

/** Returns the `cluster` field of a HELLO. */
export function clusterText(cluster: string, channel: string | undefined): string {
  return channel === undefined ? cluster : `${cluster}${SEPARATOR}${channel}`
}

/** Splits the `cluster` field of a HELLO into its two names. */
export function splitClusterText(text: string): readonly [cluster: string, channel?: string] {
  const at = text.indexOf(SEPARATOR)
  return at < 0 ? [text] : [text.slice(0, at), text.slice(at + 1)]
}
