/**
 * Caches the conversion of incarnation ids between hex strings and numbers, because nearly every
 * control frame repeats them.
 *
 * The caches are process-wide, because hundreds of links read the same few values. A hostile peer
 * can at worst evict entries, which only costs the time to convert them again.
 */

const ID_PATTERN = /^[0-9a-f]{16}$/

/** An incarnation as 16 hex digits, and as the two halves of its 64 bits. */
interface Id {
  readonly text: string
  readonly high: number
  readonly low: number
}

/** The size of each cache. It must be a power of two, because slots are chosen with a bit mask. */
const CACHED_IDS_MAX = 4096
const idsByText = new Map<string, Id>()
const idsBySlot: (Id | undefined)[] = Array.from({ length: CACHED_IDS_MAX }, () => undefined)

/**
 * Parses an incarnation id into its high and low 32 bits.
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

/** Formats the high and low 32 bits of an incarnation id as 16 hex digits. */
export function formatId(high: number, low: number): string {
  const slot = (high ^ low) & (CACHED_IDS_MAX - 1)
  const cached = idsBySlot[slot]
  if (cached?.high === high && cached.low === low) return cached.text
  const text = high.toString(16).padStart(8, '0') + low.toString(16).padStart(8, '0')
  idsBySlot[slot] = { text, high, low }
  return text
}
