/**
 * How a replica ends.
 *
 *     running ── close ──► handing over ──► shut down ── the storage has closed ──► closed
 *        └── close at a follower, a failure, ──▲
 *            or the end of the node
 */
import {
  type Observable,
  ReplaySubject,
  type SchedulerLike,
  Subscription,
  merge,
  take,
  timer,
} from 'rxjs'
import { ClusterError } from '../../common/model/cluster-error.ts'

/** The callbacks through which the parts of a replica are shut down. */
export interface LifecycleSetup {
  readonly group: string
  readonly scheduler: SchedulerLike
  readonly handOverMs: number
  /** Called once, when the replica fails or begins to close. */
  onEnding(): void
  /**
   * Prepares a leadership transfer, whose `isOver` emits once the replica no longer leads. Returns
   * undefined unless this replica is a leader with other voters.
   */
  handOver(): { readonly isOver: Observable<unknown>; start(): void } | undefined
  /** Ends all calls with an error. */
  finish(error: ClusterError): void
  /** Stops the replica, and calls `done` once its storage is closed. */
  release(done: () => void): void
}

/** Runs the shutdown of one replica. */
export class ReplicaLifecycle {
  /** Why the replica has ended. */
  end: ClusterError | undefined
  isShutDown = false
  /** The subscriptions that end when the replica fails or shuts down. */
  readonly subscriptions = new Subscription()
  readonly closed = new ReplaySubject<void>()
  readonly #setup: LifecycleSetup
  readonly #ending: Subscription
  #isClosing = false

  constructor(setup: LifecycleSetup) {
    this.#setup = setup
    this.#ending = new Subscription(setup.onEnding)
  }

  /**
   * Closes the replica. A leader transfers its leadership first, so that the group need not wait
   * for an election timeout.
   */
  close(): void {
    if (this.#isClosing) return
    this.#isClosing = true
    this.#ending.unsubscribe()
    const { scheduler, handOverMs } = this.#setup
    const transfer = this.end === undefined ? this.#setup.handOver() : undefined
    if (transfer === undefined) return this.shutDown()
    this.end = this.#closedError()
    const end = merge(transfer.isOver, timer(handOverMs, scheduler)).pipe(take(1))
    this.subscriptions.add(end.subscribe(() => this.shutDown()))
    transfer.start()
  }

  shutDown(): void {
    if (this.isShutDown) return
    this.isShutDown = true
    this.#isClosing = true
    this.finish(this.#closedError())
    this.#setup.release(() => {
      this.closed.next()
      this.closed.complete()
    })
  }

  finish(error: ClusterError): void {
    this.end ??= error
    this.#ending.unsubscribe()
    this.subscriptions.unsubscribe()
    this.#setup.finish(error)
  }

  #closedError(): ClusterError {
    return new ClusterError('CLOSED', `the replica of "${this.#setup.group}" is closed`)
  }
}
