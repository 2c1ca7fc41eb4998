/** Writes results and frames as text that is equal in two checkouts that behave alike. */
import { createHash } from 'node:crypto'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
/** The start of a frame is shown, so that a reader can recognise it. This much fits on a line. */
const SHOWN_BYTES = 48

function plainOf(key, value) {
  // The ids of envelopes also count the library's own messages. Only the frames compare them.
  if (key === 'msgId' || key === 're') return undefined
  if (value instanceof Map) return Object.fromEntries(value)
  if (value instanceof Set) return [...value]
  if (typeof value === 'bigint') return String(value)
  return typeof value === 'string' ? withoutPlaces(value) : value
}

/** Removes stack traces, and the files of this checkout: they move in a refactoring. */
function withoutPlaces(text) {
  return text
    .replaceAll(/\n\s+at .*/g, '')
    .replaceAll(ROOT, '<root>/')
    .replaceAll(/<root>\/[^\s)]*/g, '<file>')
}

/** Returns a value as JSON, which also shows the content of a Map or a Set. */
export function valueText(value) {
  return JSON.stringify(value, plainOf) ?? 'undefined'
}

/** Returns the size of each part of a frame, a hash of all its bytes, and how it begins. */
export function frameText(frame) {
  const bytes = Buffer.concat(frame)
  const sizes = frame.map((part) => part.length).join('+')
  const hash = createHash('sha256').update(bytes).digest('hex').slice(0, 12)
  const start = bytes.toString('latin1', 0, SHOWN_BYTES).replaceAll(/[^ -~]/g, '.')
  return `${sizes} bytes, hash ${hash}: ${start}`
}
