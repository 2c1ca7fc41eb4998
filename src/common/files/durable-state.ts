/** The function `durableState`. */
import type { Observable } from 'rxjs'
import type { Mailbox } from '../ports/mailbox.ts'
import { type Changes, type Content, type Disk, durableFile } from './durable-file.ts'
import type { FilePlace } from './file-head.ts'
import { jsonOf, valueOf } from './saved-value.ts'
import { readState, writeState } from './state-file.ts'
import type { Steps } from './steps.ts'
import type { Call } from '../ports/call.ts'

/** A small value that survives restarts. */
export interface DurableState<T> {
  /**
   * The value passed to the last `save`, even if it is not durable yet. Before the first `save`,
   * this is the value read from disk, or `initial`.
   */
  readonly value: T
  /**
   * Replaces `value` immediately, and starts writing it to disk. The result emits the value and
   * completes once that value or a later one is durable. Results emit in the order of the calls.
   * `await` gives the value at the same moment, and throws if the write fails.
   *
   * Saving a value that is already on the disk writes nothing, but waits for earlier writes. Use
   * this before sending an answer that depends on `value` but does not change it. `initial` is not
   * on the disk until it has been saved.
   *
   * @param value anything that a message carries unchanged (no class instance), up to 1 MB as JSON
   * @throws ClusterError `INVALID_ARGUMENT` for any other value, leaving the state unchanged;
   *   `CLOSED` if the subscription to `durableState` has ended
   */
  save(value: T): Call<T>
}

/** Options for `durableState`. */
export interface DurableStateOptions {
  /**
   * Distinguishes several states in one folder. The file is named `NAME.state`. Default:
   * `protocol`.
   */
  readonly name?: string | undefined
}

/**
 * Opens a small value that survives restarts and power failures, such as a Raft term or a Paxos
 * promise.
 *
 * ```ts
 * durableState(node, `data/${node.pid}`, { term: 0 }).pipe(
 *   switchMap((state) => state.save({ term: state.value.term + 1 })),
 *   broadcast(),
 * ).subscribe(node.outbox)
 * ```
 *
 * The result emits the state once it has been read, and keeps it open until you unsubscribe or the
 * node closes. It errors with `STORAGE_LOCKED`, `STORAGE_FOREIGN`, `STORAGE_VERSION`,
 * `STORAGE_CORRUPT` or `STORAGE_FAILED`. A failed write also errors the result, so a protocol
 * cannot continue with unsaved state.
 *
 * Envelopes wait for the inbox's first subscriber while the state is read. Other hot streams, such
 * as the commands of a simulation, do not.
 *
 * @param mailbox the node that owns the state
 * @param disk the path of a folder, which is created if it is missing; in a simulation,
 *   `local.disk`
 * @param initial the value if nothing has been saved yet
 */
export function durableState<T>(
  mailbox: Pick<Mailbox, 'pid' | 'closed'>,
  disk: Disk,
  initial: T,
  options: DurableStateOptions = {},
): Observable<DurableState<T>> {
  const json = jsonOf('durableState', 'initial', initial)
  return durableFile(
    'state',
    [mailbox, disk, options],
    (place, changes) => new OpenState<T>(place, changes, json),
  )
}

/** An open durable state, owned by one subscription. */
class OpenState<T> implements Content<DurableState<T>> {
  readonly handle: DurableState<T>
  readonly #place: FilePlace
  #value: T
  #json: string
  /** The JSON that is in the file, or is being written to it. Undefined while there is no file. */
  #writtenJson: string | undefined

  constructor(place: FilePlace, changes: Changes, initialJson: string) {
    this.#place = place
    this.#json = initialJson
    this.#value = valueOf(initialJson)
    const save = (value: T): Observable<T> => {
      changes.assertOpen()
      this.#json = jsonOf('save', 'value', value)
      return changes.whenDurable((this.#value = valueOf<T>(this.#json)))
    }
    const value = { get: () => this.#value, enumerable: true }
    this.handle = Object.defineProperty({ save }, 'value', value) as DurableState<T>
  }

  get isChanged(): boolean {
    return this.#json !== this.#writtenJson
  }

  *read(): Steps<void> {
    const json = yield* readState(this.#place)
    if (json === undefined) return
    this.#json = this.#writtenJson = json
    this.#value = valueOf(json)
  }

  write(): Steps<void> {
    return writeState(this.#place, (this.#writtenJson = this.#json))
  }
}
