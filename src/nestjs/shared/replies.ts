/**
 * Encodes the replies to one call in batches. A batch is a JSON array of `[value]` items, with `[]`
 * for undefined. The last batch ends with `{}` or `{ err }`. Exceptions travel as data, and so keep
 * their fields.
 */
import { NatsRecord, type WritePacket } from '@nestjs/microservices'
import type { Observer } from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { runtime } from '../../common/runtime/runtime.ts'
import type { Bytes } from '../../services/flow/association/cells.ts'

/** Nest's reply for an error that no exception filter has handled. */
export const INTERNAL_ERROR = { status: 'error', message: 'Internal server error' }

const BATCH_LENGTH = 16_384
const UNDEFINED = '[],'
const [OPENING_BRACE, CLOSING_BRACE] = [0x7b, 0x7d]

/** Receives the results of a handler. */
export interface Results extends Observer<unknown> {
  /** Receives a single value, and completes. */
  resolve(value: unknown): void
}

/** Batches the values of one tick. */
export class ReplyWriter implements Results {
  readonly #batches: Observer<string>
  readonly #onUnwritable: (error: unknown) => void
  #items = ''
  #endsWithUndefined = false
  #isScheduled = false

  /** @param onUnwritable receives the error if a value cannot be serialized */
  constructor(batches: Observer<string>, onUnwritable: (error: unknown) => void) {
    this.#batches = batches
    this.#onUnwritable = onUnwritable
  }

  next(value: unknown): void {
    this.#add(value)
    if (this.#isScheduled) return
    this.#isScheduled = true
    runtime.nextTick(() => {
      this.#isScheduled = false
      this.#flush()
    })
  }

  error(err: unknown): void {
    this.#end(this.#stringify({ err }))
  }

  complete(): void {
    // As over TCP, a handler that returns nothing completes without a value.
    if (this.#endsWithUndefined) this.#items = this.#items.slice(0, -UNDEFINED.length)
    this.#end('{}')
  }

  resolve(value: unknown): void {
    this.#add(value)
    this.complete()
  }

  #add(value: unknown): void {
    const json = this.#stringify(value instanceof NatsRecord ? value.data : value)
    if (this.#items.length + json.length > BATCH_LENGTH) this.#flush()
    this.#items += `[${json}],`
    this.#endsWithUndefined = json === ''
  }

  /** Serializes a value, and fails the call if that throws. */
  #stringify(value: unknown): string {
    try {
      return JSON.stringify(value) ?? ''
    } catch (error) {
      this.#onUnwritable(error)
      this.error(INTERNAL_ERROR)
      return ''
    }
  }

  #flush(): void {
    if (this.#items !== '') this.#batches.next(`[${this.#items.slice(0, -1)}]`)
    this.#items = ''
  }

  #end(last: string): void {
    this.#batches.next(`[${this.#items}${last}]`)
    this.#items = ''
    this.#batches.complete()
  }
}

/** Returns whether an encoded batch is the last, and ends with `{ err }` instead of `{}`. */
export function endsWithError({ memory, end }: Bytes): boolean {
  return memory[end - 2] === CLOSING_BRACE && memory[end - 3] !== OPENING_BRACE
}

/** Converts a failure to the error that metrics and spans record. A handler can throw any value. */
export function callerError(err: unknown): ClusterError {
  return err instanceof ClusterError ? err : new ClusterError('REMOTE_ERROR', messageOf(err))
}

/** Returns an observer that passes batches to the callback of a `ClientProxy`. */
export function replyReader(callback: (packet: WritePacket) => void): Observer<string> {
  let last = '[{}]'
  const error = (err: unknown): void => callback({ err, isDisposed: true })
  const read = (batch: string): void => {
    try {
      for (const item of JSON.parse(batch) as (unknown[] | { err?: unknown })[]) {
        callback(Array.isArray(item) ? { response: item[0] } : { err: item.err, isDisposed: true })
      }
    } catch (cause) {
      error(cause)
    }
  }
  return {
    // Hold the last batch until completion, or `firstValueFrom` would send a needless cancellation.
    next: (batch) => (batch.endsWith('}]') ? void (last = batch) : read(batch)),
    error,
    complete: () => read(last),
  }
}
