/** Finds the known name that is closest to a misspelt one, for "did you mean". */
import { closestMatch } from 'leven'

const LENGTH_MAX = 40
/** What begins with fewer letters than this is another word: `to` is not `toIncarnation`. */
const PREFIX_LENGTH_MIN = 3

/**
 * Returns the known name that a mistyped one resembles, upper and lower case being the same;
 * undefined if none is close.
 */
export function closestName(name: string, known: readonly string[]): string | undefined {
  if (name.length > LENGTH_MAX) return undefined
  const typed = name.toLowerCase()
  const byLowerCase = new Map(known.map((each) => [each.toLowerCase(), each]))
  // Of several at one distance the first is taken: swapped letters keep the length.
  const lengthChange = (each: string): number => Math.abs(each.length - name.length)
  const names = [...byLowerCase.keys()].toSorted((a, b) => lengthChange(a) - lengthChange(b))
  const maxDistance = Math.ceil(name.length / 3)
  // The distance of swapped letters is 2, which is too far for a short name such as `mgs`.
  const swapped = names.find((each) => lettersOf(each) === lettersOf(typed))
  const closest = swapped ?? closestMatch(typed, names, { maxDistance }) ?? onlyLonger(typed, names)
  return closest === undefined ? undefined : byLowerCase.get(closest)
}

/** Returns the one name that begins with the typed one, as `ttlMs` with `ttl`. */
function onlyLonger(typed: string, names: readonly string[]): string | undefined {
  if (typed.length < PREFIX_LENGTH_MIN) return undefined
  const [first, ...others] = names.filter((each) => each.startsWith(typed))
  return others.length === 0 ? first : undefined
}

function lettersOf(name: string): string {
  return [...name].toSorted().join('')
}
