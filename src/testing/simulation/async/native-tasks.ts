/** Runs the promises and ticks of Node.js as part of the simulated process that created them. */
import { createHook, executionAsyncResource } from 'node:async_hooks'
import { writeSync } from 'node:fs'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { MicrotaskQueue, NativeQueue, TimedProcess } from '../time/microtask-queue.ts'
import type { Replacements } from '../time/replacements.ts'
import { nondeterminismError } from '../time/nondeterminism.ts'
import type { QueueObserver } from './node-queues.ts'
import { ioError, isIo, stopRequest } from './refused-io.ts'

/**
 * Who a task runs as. `fake` is the implementation of a fake. `outside` is code that is not
 * simulated, such as console output.
 */
export type Owner = TimedProcess | 'test' | 'fake' | 'outside'

/** The property in which a promise or a tick stores its owner. */
export const OWNER = Symbol('owner')
/** The property in which a promise of the test or of a fake stores the identity of its run. */
const RUN = Symbol('run')
export type Owned = { [OWNER]?: Owner; [RUN]?: symbol }

const CONTINUATIONS_MAX = 1_000_000

/** Receives the timers and errors that the async tasks of a run produce. */
export interface TaskObserver {
  onTimer(type: 'Timeout' | 'Immediate', resource: object): void
  /** Called when a continuation of the test's own code runs. */
  onTestRan(): void
  /** Called for an unhandled error, which would end a real process. */
  onError(owner: Exclude<Owner, 'outside'>, error: unknown, kind: 'rejection' | 'exception'): void
  /** Called for an operation that a simulation cannot replay. */
  onNondeterminism(error: Error): void
}

/**
 * Tracks the owner of each promise and tick, and makes that owner current while its callback runs.
 */
export class NativeTasks implements NativeQueue, QueueObserver {
  isPending = false
  /**
   * Processes that were stopped during this event. Their pending continuations cannot be cancelled,
   * so they still run, as if the fault had come just after them.
   */
  readonly stopping = new Set<TimedProcess>()
  readonly #microtasks: MicrotaskQueue
  readonly #observer: TaskObserver
  readonly #previous: Owner[] = []
  /** The identity of this run. It is a symbol, so that a promise retains nothing of the run. */
  readonly #run = Symbol('run')
  #lastLeft: Owner = 'test'
  /** The current owner when neither a process nor `outside` code is running. */
  #role: 'test' | 'fake' = 'test'
  #isOutside = false
  #isUnowned = false
  #continuations = 0

  constructor(microtasks: MicrotaskQueue, observer: TaskObserver) {
    this.#microtasks = microtasks
    this.#observer = observer
  }

  get owner(): Owner {
    return this.#isOutside ? 'outside' : (this.#microtasks.process ?? this.#role)
  }

  set owner(owner: Owner) {
    this.#isOutside = owner === 'outside'
    if (owner === 'test' || owner === 'fake') this.#role = owner
    this.#microtasks.process = typeof owner === 'string' ? undefined : owner
  }

  /** Tracks all async tasks until `replacements` are restored. */
  start(replacements: Replacements): void {
    const hook = createHook({
      init: (_id, type, _trigger, resource) => this.#onCreated(type, resource),
      promiseResolve: () => void (this.isPending ||= !this.#isUnowned),
      before: () => this.#enter((executionAsyncResource() as Owned)[OWNER]),
      after: () => {
        this.#lastLeft = this.owner
        this.owner = this.#previous.pop() ?? 'test'
      },
    })
    this.#microtasks.native = this
    hook.enable()
    replacements.onRestore(() => hook.disable())
  }

  /** Call it when the tick and microtask queues of Node.js are empty. */
  onEmpty(): void {
    this.isPending = false
    this.#continuations = 0
  }

  /** Returns which run created a promise, if that is known. */
  originOf(promise: object): 'this run' | 'an earlier run' | 'unknown' {
    const { [OWNER]: owner, [RUN]: run = this.#run } = promise as Owned
    if (owner === undefined) return 'unknown'
    const isOfThisRun = typeof owner === 'string' ? run === this.#run : owner.isOf(this.#microtasks)
    return isOfThisRun ? 'this run' : 'an earlier run'
  }

  as<T>(owner: Owner, work: () => T): T {
    const previous = this.owner
    this.owner = owner
    try {
      return work()
    } finally {
      this.owner = previous
    }
  }

  readonly unowned = (work: () => void): void => {
    this.#isUnowned = true
    work()
    this.#isUnowned = false
  }

  enqueue(work: () => void): void {
    this.unowned(() => runtime.queueMicrotask(work))
  }

  onThrown(process: TimedProcess, error: unknown): void {
    this.#observer.onError(process, error, 'exception')
  }

  onUncaught(error: unknown): void {
    // Node.js reports a microtask's exception only after leaving it, so blame the owner that ran
    // last.
    this.#report(this.#previous.length === 0 ? this.#lastLeft : this.owner, error, 'exception')
  }

  onRejected(reason: unknown, promise: object): void {
    this.#report((promise as Owned)[OWNER] ?? 'test', reason, 'rejection')
  }

  #report(owner: Owner, error: unknown, kind: 'rejection' | 'exception'): void {
    this.#observer.onError(owner === 'outside' ? 'test' : owner, error, kind)
  }

  #onCreated(type: string, resource: object): void {
    if (this.#isUnowned) return
    if (type === 'PROMISE' || type === 'TickObject' || type === 'Microtask') {
      const owner = ((resource as Owned)[OWNER] = this.owner)
      if (owner === 'test' || owner === 'fake') (resource as Owned)[RUN] = this.#run
      this.isPending = true
    } else if (this.#isOutside) return
    else if (type === 'Timeout' || type === 'Immediate') this.#observer.onTimer(type, resource)
    else if (isIo(type)) {
      const error = ioError(`I/O (${type}) was started`)
      stopRequest(resource, error)
      this.#observer.onNondeterminism(error)
    }
  }

  #enter(owner: Owner | undefined): void {
    this.#previous.push(this.owner)
    // A resource without an owner, such as an `AsyncResource`, runs as its caller.
    if (owner === undefined) return
    this.owner = owner
    if (++this.#continuations === CONTINUATIONS_MAX) {
      const found = `${CONTINUATIONS_MAX} continuations ran without virtual time advancing`
      writeSync(2, `rx-cluster: ${found}: look for an async loop that never lets time pass\n`)
    }
    if (owner === 'test') this.#observer.onTestRan()
    else if (typeof owner === 'string') return
    else if (!owner.isOf(this.#microtasks)) this.#observer.onNondeterminism(earlierRunError(owner))
    else if ((owner.paused || !owner.alive) && !this.stopping.has(owner))
      this.#observer.onNondeterminism(wokenError(owner))
  }
}

function earlierRunError({ pid }: TimedProcess): Error {
  return nondeterminismError(
    `process ${pid} of an earlier run continued,`,
    'because this run settled a promise that it was awaiting',
    'create databases, queues and locks anew in each run, for example with fake(name, create)',
  )
}

function wokenError({ pid, alive }: TimedProcess): Error {
  return nondeterminismError(
    `process ${pid} kept running after it ${alive ? 'was paused' : 'crashed'},`,
    'because a promise that it was awaiting resolved or rejected',
    'wrap what processes share with fake(), and await world.sleep(0) between calling into a ' +
      'process and injecting a fault',
  )
}
