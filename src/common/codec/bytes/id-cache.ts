/**
 * Caches the incarnations, which nearly every control frame repeats.
 *
 * The caches belong to the process, because its hundreds of links read the same few values. A
 * hostile peer can only fill them with other values, which costs the time to convert again.
 */

const ID_PATTERN = /^[0-9a-f]{16}$/

/** An incarnation as 16 hex digits, and as the two halves of its 64 bits. */
interface Id {
  readonly text: string
  readonly high: number
  readonly low: number
}

/** A power of two: slots are chosen with a bit mask. */
const CACHED_IDS_MAX = 4096
const idsByText = new Map<string, Id>()
const idsBySlot: (Id | undefined)[] = Array.from({ length: CACHED_IDS_MAX }, () => undefined)

/**
 * Returns the two halves of an incarnation.
 *
 * @throws RangeError if `text` is not 16 lower-case hex digits
 */
export function parseId(text: string): { readonly high: number; readonly low: number } {
  return idsByText.get(text) ?? parseUncached(text)
}

function parseUncached(text: string): Id {
  if (!ID_PATTERN.test(text)) throw new RangeError(`not 16 hex digits: ${text}`)
  const high = Number.parseInt(text.slice(0, 8), 16)
  const low = Number.parseInt(text.slice(8), 16)
  if (idsByText.size >= CACHED_IDS_MAX) idsByText.clear()
  const id = { text, high, low }
  idsByText.set(text, id)
  return id
}

/** Returns the incarnation with these halves as 16 hex digits. */
export function formatId(high: number, low: number): string {
  const slot = (high ^ low) & (CACHED_IDS_MAX - 1)
  const cached = idsBySlot[slot]
  if (cached?.high === high && cached.low === low) return cached.text
  const text = high.toString(16).padStart(8, '0') + low.toString(16).padStart(8, '0')
  idsBySlot[slot] = { text, high, low }
  return text
}
