/** Snapshots a request's value, so that retries send the same value as the first attempt. */
import { messagePack } from '../../common/codec/message-pack.ts'
import type { Codec } from '../../common/ports/codec.ts'
import { isBareObservable } from '../../common/runtime/observable-fields.ts'

let codec: Codec | undefined

/** Snapshots a value. Returns a function that creates a copy of that snapshot. */
export function keepFirstValue<T extends object>(value: T): () => T {
  // Do not copy a value with an Observable field. The copy would omit it, so a retry would send
  // what the first attempt refused.
  if (Object.values(value).some(isBareObservable)) return () => value
  const own = (codec ??= messagePack({ maxMessageValues: Infinity, converts: true }))
  try {
    const { memory, start, end } = own.encode(value, 0)
    return () => own.decode(memory, start, end) as T
  } catch {
    // Keep the original if encoding fails. The first attempt reports that, unless a custom mailbox
    // can send it.
    return () => value
  }
}
