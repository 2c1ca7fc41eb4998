/**
 * The replies to one call, in batches. A batch is a JSON array of `[value]`, or `[]` for undefined.
 * The last batch ends with `{}` or `{ err }`: exceptions travel as data, and so keep their fields.
 */
import { NatsRecord, type WritePacket } from '@nestjs/microservices'
import type { Observer } from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { runtime } from '../../common/runtime/runtime.ts'
import type { Bytes } from '../../services/flow/association/cells.ts'

/** What Nest tells a caller about an error that no filter has handled. */
export const INTERNAL_ERROR = { status: 'error', message: 'Internal server error' }

const BATCH_LENGTH = 16_384
const UNDEFINED = '[],'
const [OPENING_BRACE, CLOSING_BRACE] = [0x7b, 0x7d]

/** Takes the outcome of a handler. */
export interface Results extends Observer<unknown> {
  /** Takes the only value, and completes. */
  resolve(value: unknown): void
}

/** Batches the values of one tick. */
export class ReplyWriter implements Results {
  readonly #batches: Observer<string>
  readonly #onUnwritable: (error: unknown) => void
  readonly #unwrapsRecords: boolean
  #items = ''
  #endsWithUndefined = false
  #isScheduled = false

  /**
   * @param onUnwritable gets the error for a value that JSON cannot hold
   * @param unwrapsRecords whether a `NatsRecord` stands for its data, as on NATS
   */
  constructor(
    batches: Observer<string>,
    onUnwritable: (error: unknown) => void,
    unwrapsRecords: boolean,
  ) {
    this.#unwrapsRecords = unwrapsRecords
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
    const isRecord = this.#unwrapsRecords && value instanceof NatsRecord
    const json = this.#stringify(isRecord ? value.data : value)
    if (this.#items.length + json.length > BATCH_LENGTH) this.#flush()
    this.#items += `[${json}],`
    this.#endsWithUndefined = json === ''
  }

  /** Fails the call if JSON cannot hold the value. */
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

/** Returns what metrics and spans record for a failed call. A handler's exception is any value. */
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
    // The last batch waits for the end, or `firstValueFrom` would send a needless cancellation.
    next: (batch) => (batch.endsWith('}]') ? void (last = batch) : read(batch)),
    error,
    complete: () => read(last),
  }
}
