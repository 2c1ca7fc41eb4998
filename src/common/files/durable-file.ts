/**
 * The code that `durableState` and `durableLog` share: exclusive access to a file, and group commit
 * of changes.
 */
import { AsyncSubject, Observable, type Subscriber, type Unsubscribable, of, takeUntil } from 'rxjs'
import {
  AN_OBSERVABLE,
  A_PID,
  type Rule,
  anyOf,
  checkArgument,
  checkOptions,
  withMethods,
} from '../model/check-arguments.ts'
import { isChannelName } from '../model/channel.ts'
import { closedForGood } from '../model/closed-error.ts'
import { ClusterError } from '../model/cluster-error.ts'
import type { Environment } from '../ports/environment.ts'
import type { Files, FilesError } from '../ports/files.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import { type NodeServices, servicesBehind, servicesOf } from '../ports/node-services.ts'
import { inSubscriberContext } from '../runtime/subscriber-context.ts'
import { systemEnvironment } from '../runtime/system.ts'
import type { FilePlace } from './file-head.ts'
import { StateFolder } from './state-folder.ts'
import type { Steps } from './steps.ts'
import { holding, awaitableChange } from '../runtime/awaited-calls.ts'
import { countFailure } from '../handlers/failure-reports.ts'
import type { Call } from '../ports/call.ts'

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

/** Where a state or a log is kept: the path of a folder, or `local.disk` in a simulation. */
export type Disk = string | Files

/** The content of a durable file (a state or a log), which knows how to read and write itself. */
export interface Content<Handle> {
  /** The object that is emitted to the subscriber once the file has been read. */
  readonly handle: Handle
  /** Whether the content has changed since the last write began. */
  readonly isChanged: boolean
  read(): Steps<void>
  /** Makes all changes so far durable. */
  write(): Steps<void>
  close?(hasFailed: boolean): Steps<void>
}

/** The interface through which a state or a log requests that its changes be written. */
export interface Changes {
  /**
   * Checks that the file can still be changed.
   * @throws ClusterError `CLOSED`, or the error of a failed write
   */
  assertOpen(): void
  /** Starts a write. The result emits once all changes so far are durable, in the order of the calls. */
  whenDurable<Result>(result: Result): Call<Result>
}

/**
 * The services that a file uses from its node. If the mailbox cannot be traced to a node, only
 * `warn` is available.
 */
type Owner = Pick<Environment, 'warn'> & Partial<Pick<NodeServices, 'work'>>

const CALLS = { state: 'durableState', log: 'durableLog' } as const

/**
 * Implements `durableState` and `durableLog`: checks their common arguments, and opens the file on
 * each subscription.
 */
export function durableFile<Handle>(
  kind: FilePlace['kind'],
  [mailbox, disk, options]: readonly [
    Pick<Mailbox, 'pid' | 'closed'>,
    Disk,
    { readonly name?: string | undefined },
  ],
  create: (place: FilePlace, changes: Changes) => Content<Handle>,
): Observable<Handle> {
  checkArgument(CALLS[kind], 'mailbox', mailbox, A_NODE)
  checkArgument(CALLS[kind], 'disk', disk, A_DISK)
  checkOptions(CALLS[kind], options, { optional: { name: A_NAME } })
  const services = servicesOf(mailbox)
  const owner = { cluster: services?.cluster, pid: mailbox.pid, name: options.name ?? 'protocol' }
  const node = servicesBehind(mailbox) ?? systemEnvironment
  const handles = new Observable<Handle>((subscriber) => {
    const folder = StateFolder.of(disk, node)
    const file = `${owner.name}.${kind}`
    const place = { kind, owner, files: folder.files, file, path: folder.pathOf(file) }
    const opened = new DurableFile(folder, place, create, subscriber, node)
    return () => opened.close()
  })
  const counted = countFailure<Handle>(mailbox, `${CALLS[kind]} ${owner.name}`)
  return holding(CALLS[kind], handles.pipe(inSubscriberContext, counted, takeUntil(mailbox.closed)))
}

/**
 * An open durable file, owned by one subscription. Each write covers all changes that were made
 * before it began.
 */
class DurableFile<Handle> implements Changes {
  readonly #folder: StateFolder
  readonly #place: FilePlace
  readonly #content: Content<Handle>
  readonly #subscriber: Subscriber<Handle>
  /** Reports errors that occur after the subscription has ended. */
  readonly #warn: Environment['warn']
  readonly #work: Owner['work']
  /** The number of changes whose results have not emitted yet. */
  #unreported = 0
  /** The results of the changes that the next write will cover. */
  #waiting: Pick<AsyncSubject<unknown>, 'complete' | 'error'>[] = []
  #isReserved = false
  #failure: ClusterError | undefined

  constructor(
    folder: StateFolder,
    place: FilePlace,
    create: (place: FilePlace, changes: Changes) => Content<Handle>,
    subscriber: Subscriber<Handle>,
    { warn, work }: Owner,
  ) {
    this.#warn = warn
    this.#work = work
    this.#folder = folder
    this.#place = place
    this.#subscriber = subscriber
    this.#content = create(place, this)
    folder.queue.run(
      () => this.#open(),
      () => subscriber.next(this.#content.handle),
      (error) => subscriber.error((this.#failure = this.#errorOf('open', error))),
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

  assertOpen(): void {
    if (!this.#subscriber.closed) return
    const { kind, path } = this.#place
    const advice = `stay subscribed to ${CALLS[kind]} while you use the ${kind}`
    const problem = `cannot save ${path}, because the ${kind} is closed`
    throw this.#failure ?? closedForGood(`${problem}: ${advice}`)
  }

  whenDurable<Result>(result: Result): Call<Result> {
    if (this.#unreported === 0 && !this.#content.isChanged) return awaitableChange(of(result))
    const saved = new AsyncSubject<Result>()
    saved.next(result)
    this.#unreported++
    if (this.#waiting.push(saved) === 1) this.#queueWrite()
    // Restore each caller's async context, because one write completes the changes of many callers.
    return awaitableChange(inSubscriberContext(saved))
  }

  *#open(): Steps<void> {
    yield* this.#folder.reserve(this.#place.file)
    this.#isReserved = true
    yield* this.#content.read()
  }

  *#release(): Steps<void> {
    if (!this.#isReserved) return
    try {
      if (this.#content.close) yield* this.#content.close(this.#failure !== undefined)
    } finally {
      yield* this.#folder.release(this.#place.file)
    }
  }

  #queueWrite(): void {
    const results = this.#waiting
    const listed = this.#listWrite()
    this.#folder.queue.run(
      () => this.#write(),
      () => {
        for (const saved of results) {
          saved.complete()
          this.#unreported--
        }
        listed?.unsubscribe()
      },
      (error) => {
        this.#failure ??= this.#errorOf('write', error)
        if (this.#subscriber.closed) this.#warn?.(this.#failure.message)
        this.#subscriber.error(this.#failure)
        for (const saved of results) saved.error(this.#failure)
        listed?.unsubscribe()
      },
    )
  }

  /**
   * Registers a write that the node's `close()` must wait for. Unsubscribe from the result when the
   * write has ended.
   */
  #listWrite(): Unsubscribable | undefined {
    const { path } = this.#place
    const problem = `${path} was still being written when close() timed out`
    return this.#work?.add({
      stage: 'writes',
      awaited: () => [`${path} to be written`],
      onTimeout: () => this.#warn?.(`${problem}: check the disk, or raise closeTimeoutMs`),
    })
  }

  *#write(): Steps<void> {
    this.#waiting = []
    // Refuse all writes after a failure, because a later successful fsync would not prove that the
    // earlier data is durable.
    if (this.#failure !== undefined) throw this.#failure
    if (this.#content.isChanged) yield* this.#content.write()
  }

  #errorOf(verb: string, error: FilesError): ClusterError {
    if (error instanceof ClusterError) return error
    const { kind, path } = this.#place
    const isLocked = error.code === 'LOCKED'
    const advice = isLocked
      ? `give each process and each replica its own folder, and each ${kind} its own name`
      : 'check the path and the disk, then restart'
    const message = `cannot ${verb} ${path} (${error.message}): ${advice}`
    return new ClusterError(isLocked ? 'STORAGE_LOCKED' : 'STORAGE_FAILED', message, {
      cause: error,
    })
  }
}
