/** Checks a value where it is written, in the form in which other nodes will receive it. */
import type { Decode } from '../../common/handlers/decode-with.ts'
import type { DeadLetter } from '../../common/model/dead-letter.ts'

/** Why a value is refused. */
export type Refusal = Required<Pick<DeadLetter, 'reason' | 'detail'>>

/**
 * Returns why the receivers of a value would reject it, or undefined if it matches their schema.
 *
 * @param value a value that has been encoded, and so has no cycles
 * @param received decodes the encoded value. It is not called for valid plain data
 */
export function mismatchOf(
  decode: Decode<unknown>,
  value: unknown,
  received: () => unknown,
): Refusal | undefined {
  if (arrivesUnchanged(value) && 'value' in decode(value)) return undefined
  // Judge a copy before refusing plain data. A schema that fills in defaults fails on a frozen value.
  const decoded = decode(received())
  return 'issues' in decoded ? { reason: 'invalid', detail: decoded.issues.join('; ') } : undefined
}

/** Returns whether a value is plain data, which a schema cannot tell from its decoded copy. */
function arrivesUnchanged(value: unknown): boolean {
  if (typeof value === 'string') return value.isWellFormed()
  if (typeof value !== 'object') return typeof value !== 'function'
  if (value === null) return true
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Array.prototype) return (value as unknown[]).every(arrivesUnchanged)
  if (prototype !== Object.prototype)
    return prototype === Uint8Array.prototype || prototype === Date.prototype
  // Count the keys to detect a property that is not enumerable, and so is not sent.
  let unseen = Object.getOwnPropertyNames(value).length
  for (const key in value) {
    if (!arrivesUnchanged((value as Record<string, unknown>)[key])) return false
    unseen--
  }
  return unseen === 0
}
