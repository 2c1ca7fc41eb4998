/**
 * Finds the stored item from which each item of a decoded array comes. A schema may sort or filter
 * an array, and convert parts of its items. So items are matched by the parts that the schema has
 * left as they were, and otherwise by their order.
 */
import { isDate, isPlainObject } from '../../../../common/base/built-ins.ts'
import { ABSENT, differencesOf } from './value-differences.ts'

/** The primitives, dates and lists of them in an item, as text, by their paths. */
type Leaves = Map<string, string>

/** Returns the origin of each decoded item, or undefined where several items could be it. */
export function originsOf(
  stored: readonly unknown[],
  decoded: readonly unknown[],
): readonly unknown[] {
  const isUnmoved =
    stored.length === decoded.length &&
    differencesOf(stored, decoded).every(({ after }) => after === ABSENT)
  if (isUnmoved) return stored
  const before = stored.map((item) => leavesOf(item))
  const after = decoded.map((item) => leavesOf(item))
  const converted = convertedPaths(before, after)
  // Unless items were filtered out, a part that some items have lost was converted too.
  if (stored.length === decoded.length)
    for (const path of convertedPaths(after, before)) converted.add(path)
  const known = new Set(after.flatMap((leaves) => [...leaves.keys()]))
  const idOf = (leaves: Leaves): string =>
    JSON.stringify([...leaves].filter(([path]) => known.has(path) && !converted.has(path)).sort())
  const groups = new Map<string, { readonly items: unknown[]; readonly places: number[] }>()
  for (const [at, leaves] of before.entries()) {
    const id = idOf(leaves)
    const group = groups.get(id) ?? { items: [], places: [] }
    group.items.push(stored[at])
    groups.set(id, group)
  }
  for (const [at, leaves] of after.entries()) groups.get(idOf(leaves))?.places.push(at)
  const origins: unknown[] = []
  for (const { items, places } of groups.values()) {
    if (items.length === places.length) places.forEach((at, next) => (origins[at] = items[next]))
  }
  return origins
}

/** Returns the paths at which the second items have some value more often than the first ones. */
function convertedPaths(before: readonly Leaves[], after: readonly Leaves[]): Set<string> {
  const counts = new Map<string, number>()
  const count = (id: string, by: number): number => {
    const sum = (counts.get(id) ?? 0) + by
    counts.set(id, sum)
    return sum
  }
  for (const leaves of before) for (const [path, text] of leaves) count(`${path} ${text}`, 1)
  const converted = new Set<string>()
  for (const leaves of after) {
    for (const [path, text] of leaves) if (count(`${path} ${text}`, -1) < 0) converted.add(path)
  }
  return converted
}

function leavesOf(value: unknown, path = '', leaves: Leaves = new Map()): Leaves {
  if (isPlainObject(value)) {
    for (const [name, part] of Object.entries(value)) leavesOf(part, `${path}.${name}`, leaves)
  } else if (Array.isArray(value) && value.some(isLeaf)) {
    leaves.set(path, value.filter(isLeaf).map(textOf).join())
  } else if (isLeaf(value)) leaves.set(path, textOf(value))
  return leaves
}

function isLeaf(value: unknown): boolean {
  return isDate(value) || typeof value !== 'object'
}

/**
 * Returns a text that the usual conversions do not change: trimming, a change of case, and parsing
 * a number or a date. Such a part may be all that tells the items of a sorted array apart.
 */
function textOf(leaf: unknown): string {
  if (isDate(leaf)) return `${leaf.getTime()}`
  const text = String(leaf).trim()
  return /^\d{4}-\d\d-\d\d/.test(text) ? `${Date.parse(text) || text}` : text.toLowerCase()
}
