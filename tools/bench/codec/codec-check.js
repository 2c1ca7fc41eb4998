/** The validation that the other codecs lack, as a separate walk over a message. */

const DEPTH_MAX = 100
const INT64_MIN = -(2n ** 63n)
const UINT64_MAX = 2n ** 64n - 1n

/**
 * Checks that a message has only values that another process can read: what rx-cluster's codec
 * checks while it encodes and decodes. The depth limit also ends cycles.
 *
 * @throws Error at the first value that cannot be carried
 */
export function check(value, depth = 0) {
  switch (typeof value) {
    case 'boolean':
    case 'number':
    case 'undefined':
      return
    case 'string':
      if (!isWellFormed(value)) throw new Error('a lone surrogate')
      return
    case 'bigint':
      if (value < INT64_MIN || value > UINT64_MAX) throw new Error('more than 64 bits')
      return
    case 'object':
      return checkObject(value, depth)
    default:
      throw new Error(typeof value)
  }
}

function checkObject(value, depth) {
  if (value === null || value instanceof Uint8Array || value instanceof Date) return
  if (depth === DEPTH_MAX) throw new Error('too deep')
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) check(value[at], depth + 1)
    return
  }
  const prototype = Object.getPrototypeOf(value)
  const isInstance = prototype !== Object.prototype && prototype !== null
  if (isInstance && Object.prototype.toString.call(value) !== '[object Object]') throw new Error('a built-in')
  for (const key of Object.keys(value)) {
    if (!isWellFormed(key)) throw new Error('a lone surrogate')
    check(value[key], depth + 1)
  }
}

function isWellFormed(text) {
  return text.isWellFormed()
}
