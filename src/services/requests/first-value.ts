/** Keeps what a request sends first, so that its retries send the same. */
import { messagePack } from '../../common/codec/message-pack.ts'
import type { Codec } from '../../common/ports/codec.ts'
import { isBareObservable } from '../../common/runtime/observable-fields.ts'

let codec: Codec | undefined

/** Returns a function that gives a copy of the value as it is now. */
export function keepFirstValue<T extends object>(value: T): () => T {
  // The copy would lack an Observable that the first attempt is refused for.
  if (Object.values(value).some(isBareObservable)) return () => value
  const own = (codec ??= messagePack({ maxMessageValues: Infinity, converts: true }))
  try {
    const { memory, start, end } = own.encode(value, 0)
    return () => own.decode(memory, start, end) as T
  } catch {
    // The first attempt reports a value that cannot be sent. A hand-made mailbox may carry it.
    return () => value
  }
}
