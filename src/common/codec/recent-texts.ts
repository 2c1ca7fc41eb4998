/**
 * The latest short ASCII texts, by their bytes. Names, subjects and states repeat, and finding one
 * again costs less than building it, and than hashing it for each map that it is looked up in.
 */
import { SLOT_COUNT, slotIndex } from './key-cache.ts'

/** The longest text that is kept, in bytes. */
export const RECENT_BYTES_MAX = 31

const SLOTS = new Array<string>(SLOT_COUNT).fill('')

/** Returns the text with these bytes, if it is kept. */
export function recentText(source: Uint8Array, start: number, end: number): string | undefined {
  const text = SLOTS[slotIndex(source, start, end)] as string
  if (text.length !== end - start) return undefined
  for (let index = text.length - 1; index >= 0; index--) {
    if (text.charCodeAt(index) !== source[start + index]) return undefined
  }
  return text
}

/** Keeps a text that was decoded from these bytes, unless it has other characters than ASCII. */
export function keepText(source: Uint8Array, start: number, end: number, text: string): string {
  if (text.length === end - start) SLOTS[slotIndex(source, start, end)] = text
  return text
}
