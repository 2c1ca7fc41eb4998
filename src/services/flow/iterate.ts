/** The function `iterate`. */
import { checkOptions } from '../../common/model/check-arguments.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { OneOf } from '../../common/ports/flow-port.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import type { AnySchema, InputOf, OutputOf } from '../../common/ports/schema.ts'
import type { StreamDefinition } from './definitions.ts'
import { type ObserveOptions, streamOf } from './streams/stream-call.ts'
import { StreamIterator } from './streams/calling/stream-iterator.ts'
import { OpenValve } from './streams/shared/valve.ts'
import { STREAM_RULES } from './observe.ts'

/** Options for `iterate`. */
export interface IterateOptions extends Omit<ObserveOptions, 'valve'> {
  /** Cancels the stream. The `for await` loop then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

const ITERATE = { optional: STREAM_RULES }

/**
 * Returns a remote stream as an async iterator. The stream opens on the first call to `next`. The
 * provider is slowed to the pace of the loop, and leaving the loop cancels the stream. The iterator
 * fails with the same errors as `observe`.
 *
 *     for await (const row of iterate(node, oneOf(), Rows, 'users')) await save(row)
 */
export function iterate<Request extends AnySchema, Value extends AnySchema>(
  node: Mailbox<unknown, never>,
  target: Pid | OneOf,
  definition: StreamDefinition<Request, Value>,
  request: InputOf<Request>,
  options: IterateOptions = {},
): AsyncIterableIterator<OutputOf<Value>> {
  checkOptions('iterate', options, ITERATE)
  const valve = new OpenValve()
  // Do not pass `signal` on. The loop may outlive the handler that owns the signal, so it must not
  // inherit that handler's deadline.
  const { signal, ...rest } = options
  const values = streamOf('iterate', node, target, definition, request, { ...rest, valve })
  return new StreamIterator(values, valve, signal)
}
