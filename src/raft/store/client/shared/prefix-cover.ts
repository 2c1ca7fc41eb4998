/**
 * Merges any number of prefixes into a cover: a few, possibly shorter, prefixes that match all
 * their keys, so that one request serves them all.
 */

/** Returns whether every key with `prefix` also starts with one of the prefixes in `cover`. */
export function covers(cover: readonly string[], prefix: string): boolean {
  return cover.some((one) => prefix.startsWith(one))
}

/** Returns at most `countMax` prefixes that cover the given ones, merging the most similar first. */
export function coverOf(prefixes: readonly string[], countMax: number): readonly string[] {
  let cover = prefixes.toSorted()
  while (cover.length > Math.max(1, countMax)) {
    const shared = cover.slice(1).map((prefix, at) => commonPrefix(cover[at] as string, prefix))
    const longest = shared.reduce((a, b) => (b.length > a.length ? b : a))
    cover = [longest, ...cover.filter((prefix) => !prefix.startsWith(longest))].sort()
  }
  return cover
}

function commonPrefix(a: string, b: string): string {
  let length = 0
  // Compare by code points, because half of a surrogate pair cannot be sent.
  while (length < a.length && a.codePointAt(length) === b.codePointAt(length)) length++
  return a.slice(0, length)
}
