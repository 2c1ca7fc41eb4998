/** The text of a value in a durable state or log. */
import { fromJson, jsonText } from '../codec/json-message.ts'
import { messagePack } from '../codec/message-pack.ts'
import { invalidArgument } from '../model/check-arguments.ts'
import { NotEncodableError } from '../ports/codec.ts'

/** Leaves room for the owner in a file that `readCheckedLine` reads whole. */
export const VALUE_BYTES_MAX = 1_000_000

/** JSON alone would turn a `Map` into `{}`, so the codec of messages judges the value first. */
let codec: ReturnType<typeof messagePack> | undefined

/** MessagePack takes nine bytes for a number such as 0.5, so it is never three times as long. */
const PACKED_BYTES_MAX = 3 * VALUE_BYTES_MAX

/** @throws ClusterError `INVALID_ARGUMENT` for a value that cannot be saved */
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
  // A huge value is refused unconverted, because its JSON could exhaust the heap.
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

/** Returns a new copy of the value. */
export function valueOf<T>(json: string): T {
  return fromJson(JSON.parse(json)) as T
}
