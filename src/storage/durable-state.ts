/** The function `durableState`. */
import { AsyncSubject, Observable, type Subscriber, of, takeUntil } from 'rxjs'
import { fromJson, jsonText } from '../codec/json-message.ts'
import { messagePack } from '../codec/message-pack.ts'
import {
  AN_OBSERVABLE,
  A_PID,
  type Rule,
  anyOf,
  checkArgument,
  checkOptions,
  invalidArgument,
  withMethods,
} from '../model/check-arguments.ts'
import { isChannelName } from '../model/channel.ts'
import { closedForGood } from '../model/closed-error.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { NotEncodableError } from '../ports/codec.ts'
import type { Environment } from '../ports/environment.ts'
import type { Files, FilesError } from '../ports/files.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import { servicesOf } from '../ports/node-services.ts'
import { systemEnvironment } from '../ports/system.ts'
import { type StateOwner, VALUE_BYTES_MAX } from './state-file.ts'
import { readState, stateFileOf, writeState } from './state-file.ts'
import { StateFolder } from './state-folder.ts'
import type { Steps } from './steps.ts'

const A_NODE: Rule = {
  expected: 'a node, or a mailbox with pid and closed',
  accepts: (value) => {
    const { pid, closed } = (value ?? {}) as Partial<Mailbox>
    return A_PID.accepts(pid) && AN_OBSERVABLE.accepts(closed)
  },
}
const A_DISK = anyOf(
  { expected: 'the path of a folder', accepts: (path) => typeof path === 'string' && path !== '' },
  withMethods("a simulation's local.disk", 'lock', 'rename', 'syncFolder'),
)
const A_NAME: Rule = {
  expected: 'a name of up to 64 characters (a-z, 0-9, ".", "_", "-") that does not start with "."',
  accepts: (name) => isChannelName(name) && !name.startsWith('.'),
}

/** Where a state is kept: the path of a folder, or `local.disk` in a simulation. */
export type Disk = string | Files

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
   *
   * Saving a value that is already on the disk writes nothing, but waits for earlier writes. Use
   * this before sending an answer that depends on `value` but does not change it. `initial` is not
   * on the disk until it has been saved.
   *
   * @param value anything that a message can hold, up to 1 MB as JSON
   * @throws ClusterError `INVALID_ARGUMENT` for any other value, leaving the state unchanged;
   *   `CLOSED` if the subscription to `durableState` has ended
   */
  save(value: T): Observable<T>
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
  checkArgument('durableState', 'mailbox', mailbox, A_NODE)
  checkArgument('durableState', 'disk', disk, A_DISK)
  checkOptions('durableState', options, { optional: { name: A_NAME } })
  const json = jsonOf('durableState', 'initial', initial)
  const services = servicesOf(mailbox)
  const owner = { cluster: services?.cluster, pid: mailbox.pid, name: options.name ?? 'protocol' }
  const { warn } = services ?? systemEnvironment
  return new Observable<DurableState<T>>((subscriber) => {
    const state = new OpenState(StateFolder.of(disk), owner, json, subscriber, warn)
    return () => state.close()
  }).pipe(takeUntil(mailbox.closed))
}

/** One subscription of a state. A write covers all saves that were made before it began. */
class OpenState<T> {
  readonly #folder: StateFolder
  readonly #owner: StateOwner
  readonly #path: string
  readonly #subscriber: Subscriber<DurableState<T>>
  /** Reports errors that come after the end of the subscription. */
  readonly #warn: Environment['warn']
  #value: T
  #json: string
  /** The value in the file; undefined while there is no file. */
  #durableJson: string | undefined
  /** Saves whose results have not emitted yet. */
  #unreported = 0
  /** The results of the saves that the next write will cover. */
  #waiting: AsyncSubject<T>[] = []
  #isReserved = false
  #failure: ClusterError | undefined

  constructor(
    folder: StateFolder,
    owner: StateOwner,
    initialJson: string,
    subscriber: Subscriber<DurableState<T>>,
    warn: Environment['warn'],
  ) {
    this.#warn = warn
    this.#folder = folder
    this.#owner = owner
    this.#path = folder.pathOf(stateFileOf(owner))
    this.#subscriber = subscriber
    this.#json = initialJson
    this.#value = valueOf(initialJson)
    const state = Object.defineProperty({ save: (value: T) => this.#save(value) }, 'value', {
      get: () => this.#value,
      enumerable: true,
    })
    folder.queue.run(
      () => this.#open(),
      () => subscriber.next(state as DurableState<T>),
      (error) => subscriber.error(this.#errorOf('open', error)),
    )
  }

  /** Releases the file after the pending writes. */
  close(): void {
    this.#folder.queue.run(
      () => this.#release(),
      () => undefined,
      (error) => this.#warn?.(this.#errorOf('close', error).message),
    )
  }

  *#open(): Steps<void> {
    yield* this.#folder.reserve(stateFileOf(this.#owner))
    this.#isReserved = true
    const json = yield* readState(this.#folder.files, this.#owner, this.#path)
    if (json === undefined) return
    this.#json = this.#durableJson = json
    this.#value = valueOf(json)
  }

  *#release(): Steps<void> {
    if (this.#isReserved) yield* this.#folder.release(stateFileOf(this.#owner))
  }

  #save(value: T): Observable<T> {
    if (this.#subscriber.closed) {
      const advice = 'stay subscribed to durableState while you use the state'
      const problem = `cannot save ${this.#path}, because the state is closed`
      throw this.#failure ?? closedForGood(`${problem}: ${advice}`)
    }
    this.#json = jsonOf('save', 'value', value)
    const copy = (this.#value = valueOf<T>(this.#json))
    if (this.#unreported === 0 && this.#json === this.#durableJson) return of(copy)
    const saved = new AsyncSubject<T>()
    saved.next(copy)
    this.#unreported++
    if (this.#waiting.push(saved) === 1) this.#queueWrite(this.#waiting)
    return saved.asObservable()
  }

  #queueWrite(results: readonly AsyncSubject<T>[]): void {
    this.#folder.queue.run(
      () => this.#write(),
      () => {
        for (const saved of results) {
          saved.complete()
          this.#unreported--
        }
      },
      (error) => {
        this.#failure ??= this.#errorOf('write', error)
        if (this.#subscriber.closed) this.#warn?.(this.#failure.message)
        this.#subscriber.error(this.#failure)
        for (const saved of results) saved.error(this.#failure)
      },
    )
  }

  *#write(): Steps<void> {
    this.#waiting = []
    // After a failed sync, a later success says nothing.
    if (this.#failure !== undefined) throw this.#failure
    const json = this.#json
    if (json === this.#durableJson) return
    yield* writeState(this.#folder.files, this.#owner, json)
    this.#durableJson = json
  }

  #errorOf(verb: string, error: FilesError): ClusterError {
    if (error instanceof ClusterError) return error
    const isLocked = error.code === 'LOCKED'
    const advice = isLocked
      ? 'give each process and each replica its own folder, and each state its own name'
      : 'check the path and the disk, then restart'
    const message = `cannot ${verb} ${this.#path} (${error.message}): ${advice}`
    return new ClusterError(isLocked ? 'STORAGE_LOCKED' : 'STORAGE_FAILED', message, {
      cause: error,
    })
  }
}

/** JSON alone would turn a `Map` into `{}`, so the codec of messages judges the value first. */
let codec: ReturnType<typeof messagePack> | undefined

/** MessagePack takes nine bytes for a number such as 0.5, so it is never three times as long. */
const PACKED_BYTES_MAX = 3 * VALUE_BYTES_MAX

function jsonOf(call: string, name: string, value: unknown): string {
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

function valueOf<T>(json: string): T {
  return fromJson(JSON.parse(json)) as T
}
