/** Finds the known name that is closest to a misspelt one, for "did you mean". */
import { closestMatch } from 'leven'

const LENGTH_MAX = 40
/**
 * The shortest input that is matched as a prefix, so that `to` does not suggest `toIncarnation`.
 */
const PREFIX_LENGTH_MIN = 3

/**
 * Returns the known name that is closest to a mistyped name, ignoring case, or undefined if none is
 * close.
 */
export function closestName(name: string, known: readonly string[]): string | undefined {
  if (name.length > LENGTH_MAX) return undefined
  const typed = name.toLowerCase()
  const byLowerCase = new Map(known.map((each) => [each.toLowerCase(), each]))
  // Sort names of similar length first. The first match wins a tie, and a typo that swaps two
  // letters keeps the length.
  const lengthChange = (each: string): number => Math.abs(each.length - name.length)
  const names = [...byLowerCase.keys()].toSorted((a, b) => lengthChange(a) - lengthChange(b))
  const maxDistance = Math.ceil(name.length / 3)
  // Look for anagrams first. Swapped letters have an edit distance of 2, which exceeds the limit
  // for a short name such as `mgs`.
  const swapped = names.find((each) => lettersOf(each) === lettersOf(typed))
  const closest = swapped ?? closestMatch(typed, names, { maxDistance }) ?? onlyLonger(typed, names)
  return closest === undefined ? undefined : byLowerCase.get(closest)
}

/**
 * Returns the known name that starts with `typed`, such as `ttlMs` for `ttl`, if exactly one does.
 */
function onlyLonger(typed: string, names: readonly string[]): string | undefined {
  if (typed.length < PREFIX_LENGTH_MIN) return undefined
  const [first, ...others] = names.filter((each) => each.startsWith(typed))
  return others.length === 0 ? first : undefined
}

function lettersOf(name: string): string {
  return [...name].toSorted().join('')
}
