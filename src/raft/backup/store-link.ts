/** Sends the requests of one backup or restore, subject to its timeout and abort signal. */
import {
  A_FUNCTION,
  A_STRING,
  type Rule,
  checkArgument,
  checkOptions,
  invalidArgument,
  numberFrom,
  withMethods,
} from '../../common/model/check-arguments.ts'
import { EMPTY, type Observable, firstValueFrom, fromEvent, map, merge, timeout } from 'rxjs'
import type { Page, ReadMode, StoreAccess } from '../store/client/shared/store-access.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { StoreClient } from '../store/client/store-client.ts'

const TIMEOUT_MS = 30_000
const RULES = {
  timeoutMs: numberFrom({ min: 1, max: 2 ** 31 - 1 }),
  signal: withMethods('an AbortSignal', 'throwIfAborted'),
  onProgress: A_FUNCTION,
}

/** The progress of a backup or a restore. */
export interface BackupProgress {
  readonly phase: 'saving' | 'verifying' | 'restoring'
  readonly keys: number
  /** The total number of keys. During a backup this is an estimate. */
  readonly total: number
}

/** The options that `backupStore` and `restoreStore` share. */
export interface BackupOptions {
  /**
   * How long to wait for each answer from the group before failing with `NO_ANSWER`, in
   * milliseconds. Default: 30,000.
   */
  readonly timeoutMs?: number | undefined
  /** Aborts the operation, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: ((progress: BackupProgress) => void) | undefined
}

/** Raw access to a store, which bypasses its schema. */
export class StoreLink {
  readonly access: StoreAccess
  readonly #options: BackupOptions
  /** Advice to append to the error if the group does not answer. */
  alternative = ''

  /** Checks the arguments of the public function that `call` names. */
  constructor(
    call: string,
    store: unknown,
    file: string,
    options: BackupOptions,
    rules: Readonly<Record<string, Rule>>,
  ) {
    if (!(store instanceof StoreClient)) {
      throw invalidArgument(call, ['store: expected a store returned by openStore or connectStore'])
    }
    checkArgument(call, 'file', file, A_STRING)
    checkOptions(call, options, { optional: { ...RULES, ...rules } })
    this.access = StoreClient.accessOf(store)
    this.#options = options
  }

  report(progress: BackupProgress): void {
    this.#options.onProgress?.(progress)
    this.#options.signal?.throwIfAborted()
  }

  /** Resolves with the first value of a request. Rejects after the timeout, or when aborted. */
  async answer<T>(request: Observable<T>, { isAbortable = true } = {}): Promise<T> {
    const { timeoutMs = TIMEOUT_MS } = this.#options
    const signal = isAbortable ? this.#options.signal : undefined
    signal?.throwIfAborted()
    const abort = (): never => {
      throw signal?.reason
    }
    const giveUp = (): never => {
      const what = `no replica of the group "${this.access.group}" answered within ${timeoutMs} ms`
      throw new ClusterError(
        'NO_ANSWER',
        `${what}: check the group name, and that a majority of its members is running${this.alternative}`,
      )
    }
    const aborted = signal === undefined ? EMPTY : fromEvent(signal, 'abort').pipe(map(abort))
    return firstValueFrom(merge(request, aborted).pipe(timeout({ first: timeoutMs, with: giveUp })))
  }

  /** Resolves with the first page of a listing. */
  list(prefix: string, limit: number, mode: ReadMode = 'linearizable'): Promise<Page> {
    return this.answer(this.access.read({ type: 'list', prefix, first: '', limit }, mode))
  }
}
