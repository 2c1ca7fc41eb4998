/** Converts the values of a durable state or log to and from JSON. */
import { jsonText, parseJsonText } from '../codec/json-message.ts'
import { messagePack } from '../codec/message-pack.ts'
import { invalidArgument } from '../model/check-arguments.ts'
import { NotEncodableError } from '../ports/codec.ts'

/**
 * The maximum size of a value as JSON. It leaves room for the file's other fields within the 1 MiB
 * that `readCheckedLine` reads.
 */
export const VALUE_BYTES_MAX = 1_000_000

/**
 * The message codec, used to validate a value before it is saved. JSON alone would silently turn a
 * `Map` into `{}`.
 */
let codec: ReturnType<typeof messagePack> | undefined

/**
 * A value whose MessagePack form exceeds this size must also be too large as JSON. MessagePack is
 * at most three times as long: nine bytes for a number such as 0.5.
 */
const PACKED_BYTES_MAX = 3 * VALUE_BYTES_MAX

/**
 * Validates a value, and converts it to JSON.
 * @throws ClusterError `INVALID_ARGUMENT` for a value that cannot be saved
 */
export function jsonOf(call: string, name: string, value: unknown): string {
  let packedBytes: number
  try {
    const { start, end } = (codec ??= messagePack()).encode(value, 0)
    packedBytes = end - start
  } catch (error) {
    if (!(error instanceof NotEncodableError)) throw error
    const problem = error.message.replace(/^msg/, name).replace('cannot carry', 'cannot save')
    throw invalidArgument(call, [problem])
  }
  // Reject a huge value without converting it, because its JSON could exhaust the heap.
  let size = `over ${VALUE_BYTES_MAX}`
  if (packedBytes <= PACKED_BYTES_MAX) {
    const json = jsonText(value)
    const bytes = Buffer.byteLength(json)
    if (bytes <= VALUE_BYTES_MAX) return json
    size = String(bytes)
  }
  const limit = `the limit is ${VALUE_BYTES_MAX}: keep larger data in a store`
  throw invalidArgument(call, [`${name}: the value is ${size} bytes as JSON, but ${limit}`])
}

/** Parses saved JSON into a new copy of the value. */
export function valueOf<T>(json: string): T {
  return parseJsonText(json) as T
}
