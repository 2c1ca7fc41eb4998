/**
 * How HELLO names a channel: in its cluster text, after a NUL. A node without channels refuses
 * that as another cluster, whereas it would ignore an added field and deliver to its main inbox.
 */

const SEPARATOR = '\0'

/** Returns the cluster text of a HELLO. */
export function clusterText(cluster: string, channel: string | undefined): string {
  return channel === undefined ? cluster : `${cluster}${SEPARATOR}${channel}`
}

/** Splits the cluster text of a HELLO. */
export function splitClusterText(text: string): readonly [cluster: string, channel?: string] {
  const at = text.indexOf(SEPARATOR)
  return at < 0 ? [text] : [text.slice(0, at), text.slice(at + 1)]
}
