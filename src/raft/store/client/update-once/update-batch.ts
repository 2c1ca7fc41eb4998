/** Folds the changes of several `updateOnce` calls on one key into one transaction. */
import { noop } from 'rxjs'
import { isPromise } from '../../../../common/base/built-ins.ts'
import { isPromiseLike } from '../../../../common/base/fields.ts'
import { invalidArgument } from '../../../../common/model/check-arguments.ts'
import { StoreRecord } from '../../state/store-record.ts'
import { decodeValue } from '../../state/stored-value.ts'
import type { KeySetup } from '../keys/key-steps.ts'
import { presentValue } from '../keys/present-value.ts'
import { WRITES_MAX, encodeWritten } from '../keys/write-command.ts'
import type { Transaction, TransactionWrite } from '../store.ts'
import { haveOtherFingerprints } from './marker-value.ts'

/**
 * Maximum number of calls per batch. The key and each call's marker need one condition and one
 * write.
 */
export const BATCH_CALLS_MAX = WRITES_MAX / 2 - 1

/** The result of `updateOnce`: the value that its function returned, unless the request is a repeat. */
export type UpdateOnceResult<Value = unknown> =
  | { readonly isRepeat: false; readonly value: Value }
  | { readonly isRepeat: true; readonly value?: undefined }

/** The result or error of a call. */
export type UpdateOutcome = UpdateOnceResult | { readonly error: unknown }

/** One call of `updateOnce`. */
export interface UpdateCall {
  /** The store handle's setup, with the decoder of this call's schema. */
  readonly setup: KeySetup
  readonly requestId: string
  /** The marker key, which exists once the request has been applied. */
  readonly marker: string
  readonly markerValue: string | true
  readonly markerTtlMs: number
  readonly change: (value: unknown) => unknown
  readonly settle: (outcome: UpdateOutcome) => void
}

/** Returns the outcome of a call whose marker already exists with the value `found`. */
export function repeatOutcome(
  { requestId, markerValue }: UpdateCall,
  found: unknown,
): UpdateOutcome {
  if (!haveOtherFingerprints(markerValue, found)) return { isRepeat: true }
  const problem = `requestId: ${JSON.stringify(requestId)} was used with another fingerprint`
  const advice = 'so this call was not applied: give each request its own id'
  return { error: invalidArgument('updateOnce', [`${problem}, ${advice}`]) }
}

/** The calls that share one transaction. */
export class UpdateBatch {
  /**
   * The outcome of each call. If the transaction fails, even the errors are invalid, because they
   * may depend on a value that was never stored.
   */
  readonly outcomes = new Map<UpdateCall, UpdateOutcome>()
  readonly #stored: StoreRecord
  readonly #markers = new Map<string, TransactionWrite & { readonly value: unknown }>()
  /** The value after the latest call. It is kept encoded, so that no two calls share an object. */
  #latest: StoreRecord

  constructor(key: string, stored: StoreRecord = new StoreRecord(key, 0, 0)) {
    this.#stored = stored
    this.#latest = stored
  }

  /** Runs the `change` callback of a call whose marker is not in the store. */
  add(call: UpdateCall): void {
    try {
      const earlier = this.#markers.get(call.marker)
      if (earlier !== undefined) this.outcomes.set(call, repeatOutcome(call, earlier.value))
      else this.outcomes.set(call, { isRepeat: false, value: this.#apply(call) })
    } catch (error) {
      this.outcomes.set(call, { error })
    }
  }

  /**
   * Builds the transaction. Returns undefined if no call succeeded, in which case each saw the
   * stored value.
   */
  transaction(): Transaction | undefined {
    const { value } = this.#latest
    if (value === undefined || this.#markers.size === 0) return undefined
    const { key, revision, lease } = this.#stored
    const unmarked = [...this.outcomes.keys()].map(({ marker }) => ({ key: marker, ifRevision: 0 }))
    return {
      if: [{ key, ifRevision: revision }, ...unmarked],
      then: [
        { put: key, value: decodeValue(value), lease: lease === undefined ? undefined : { lease } },
        ...this.#markers.values(),
      ],
    }
  }

  /**
   * Runs a call's `change`, and checks the known limits early, because a refused transaction delays
   * all other calls.
   */
  #apply({ setup, marker, markerValue, markerTtlMs, change }: UpdateCall): unknown {
    setup.expiring.checkTtl('updateOnce', markerTtlMs)
    const present = presentValue(setup, this.#latest)
    const value = change(present.value)
    checkReturned(value)
    const { data } = encodeWritten('updateOnce', value, present.setup)
    if (data.length > setup.access.commandBytesMax) {
      const problem = `value: its ${data.length} bytes do not fit into a message`
      throw invalidArgument('updateOnce', [`${problem}: raise maxMessageBytes`])
    }
    this.#latest = new StoreRecord(this.#stored.key, 0, 0, data)
    this.#markers.set(marker, { put: marker, value: markerValue, ttlMs: markerTtlMs })
    return value
  }
}

function checkReturned(value: unknown): void {
  if (value === undefined)
    throw invalidArgument('updateOnce', ['change: the function returned no value'])
  if (!isPromiseLike(value)) return
  // Ignore the promise's rejection. The call fails anyway, and an unhandled rejection would end the
  // process.
  if (isPromise(value)) value.catch(noop)
  const problem = 'change: expected a synchronous function, but it returned a promise'
  throw invalidArgument('updateOnce', [`${problem}: await what it needs before the call`])
}
