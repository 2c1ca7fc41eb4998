/** The simulation behind `simulateAsync`. It advances virtual time while the test's body awaits. */
import { checkArgument, invalidArgument } from '../../../common/model/check-arguments.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { ClusterNode } from '../../../node/cluster-node.ts'
import { simulation } from '../../../common/ports/stand-ins.ts'
import { SILENCE_MS } from '../checks/expected-observables.ts'
import type { SimProcess } from '../cluster/sim-process.ts'
import type { Fault } from '../faults/fault.ts'
import { MILLISECONDS, SimWorld } from '../sim-world.ts'
import { describeThrown } from '../time/call-site.ts'
import { type VirtualTime, useVirtualTime } from '../time/in-virtual-time.ts'
import type { TimedProcess } from '../time/microtask-queue.ts'
import type { Replacements } from '../time/replacements.ts'
import type { AsyncWorld, SimulatedLocal } from '../world.ts'
import { AdoptedTimers, inThisContext } from './adopt-timers.ts'
import { guardTicks, printOutside, useRealTimers } from './async-globals.ts'
import { Subject } from 'rxjs'
import { EARLY_OUTPUTS } from '../cluster/run-protocol.ts'
import { SimFakes, running } from './fakes/sim-fakes.ts'
import { allowHarmlessCalls } from './harmless-calls.ts'
import { useWebCrypto } from './web-crypto.ts'
import { OutsideWaits } from './outside-waits.ts'
import { ownListeners } from './owned-listeners.ts'
import { NativeTasks, type Owner } from './native-tasks.ts'
import { runQueuesNow } from './node-internals.ts'
import { EXITED, type ErrorListeners, isolateProcesses } from './process-calls.ts'
import { refuseIo } from './refused-io.ts'
import { seedRandomSources, useProcessClocks } from './seeded-sources.ts'
import { standInsOf } from './stand-ins.ts'
import { handlers } from '../../../common/ports/handler-observer.ts'

/**
 * Maximum number of outputs buffered per Subject while a process starts. A protocol that loops
 * forever never finishes starting.
 */
const KEPT_MAX = 1_000

/**
 * How long the test's body may wait for anything except its own timers, in virtual milliseconds.
 */
const BODY_TIMEOUT_MS = 600_000

/** A generator that yields whenever Node.js must run its pending ticks and microtasks. */
export type Pauses<T> = Generator<void, T, void>

/** Implements `AsyncWorld`. */
export class AsyncSimWorld extends SimWorld implements AsyncWorld {
  readonly tasks: NativeTasks = new NativeTasks(this.microtasks, {
    onTimer: (type, resource) => this.#timers.adopt(type, resource),
    onTestRan: () => this.#awaitTest(0),
    onError: (owner, error, kind) => this.#onError(owner, error, kind),
    onNondeterminism: (error) => this.fail(error),
  })
  /**
   * Whether the run stops waiting for `eventually` checks as soon as none is pending, rather than
   * at their last deadline.
   */
  endsEarly = false
  #tellProcess: ErrorListeners | undefined
  readonly #fakes = new SimFakes(this, this.tasks)
  readonly waits = new OutsideWaits()
  readonly #timers = new AdoptedTimers(
    { ...this.time, after: (...timer) => this.#after(...timer) },
    this.tasks,
  )
  /**
   * Whether the body may still advance time synchronously, as with `run`. False after its first
   * `await`.
   */
  #mayBlock = true
  /**
   * Whether a clock event is running, as opposed to a promise continuation or the start of the
   * body.
   */
  #isInEvent = false
  /** When the test's code last ran, or when its last timer is due, whichever is later. */
  #testMs = 0

  /** Replaces the timers, clocks, random sources and I/O of Node.js with this simulation's. */
  takeOver(replacements: Replacements): void {
    const { tasks, microtasks, cluster } = this
    const fail = (error: unknown): void => this.fail(error)
    const time: VirtualTime = {
      ...this.time,
      after: (delayMs, work) => this.#after(delayMs, inThisContext(work)),
      microtask: (work) => this.time.microtask(inThisContext(work)),
    }
    const current = (): SimProcess | undefined => microtasks.process as SimProcess | undefined
    printOutside(replacements, tasks)
    useRealTimers(replacements)
    useVirtualTime(time, replacements)
    guardTicks(replacements, tasks)
    refuseIo(replacements, () => tasks.owner === 'outside', fail)
    seedRandomSources(
      replacements,
      () =>
        tasks.owner === 'outside' ? '' : `${this.seed} ${current()?.pid} ${current()?.restarts}`,
      fail,
    )
    const uptimeMs = (): number => time.nowMs() - (current()?.startedMs ?? 0)
    useProcessClocks(replacements, time.nowMs, uptimeMs)
    allowHarmlessCalls(replacements, () => `node-${current()?.pid ?? 0}`, uptimeMs)
    useWebCrypto(replacements, fail)
    ownListeners(replacements, tasks, this.#fakes.callbackOwners)
    keepEarlyOutputs(replacements, tasks)
    this.#tellProcess = isolateProcesses(replacements, tasks, {
      fail,
      crash: (process) => this.#exit(process, 'exit'),
    })
    // Treat an injected error during startup as an exit, not a failure. A service may rightly give
    // up if it cannot reach its database.
    cluster.excusesError = (process, error) => {
      if (!process.isStarting || !this.#fakes.isInjected(error)) return false
      this.#exit(process, 'fault')
      return true
    }
    running.fakes = this.#fakes
    handlers.observer = this.runStats
    this.runStats.isInjected = (error) => this.#fakes.isInjected(error)
    simulation.standIns = standInsOf(this)
    replacements.onRestore(() => {
      simulation.standIns = undefined
      running.fakes = undefined
      handlers.observer = undefined
      this.#timers.release()
    })
    tasks.start(replacements)
    this.waits.start(replacements, tasks)
  }

  /**
   * Starts the processes, and advances time until the test's body and all pending checks have
   * finished.
   */
  *live<T>(body: (world: this) => T | PromiseLike<T>, replacements: Replacements): Pauses<T> {
    this.start()
    let result: { readonly value: T } | undefined
    Promise.resolve(body(this)).then(
      (value) => (result = { value }),
      (error: unknown) => this.fail(error),
    )
    this.#mayBlock = false
    const hasResult = (): boolean => result !== undefined
    while (!(yield* this.#passTime(this.#testMs + BODY_TIMEOUT_MS, hasResult))) {
      if (this.nowMs >= this.#testMs + BODY_TIMEOUT_MS) {
        this.waits.check()
        throw unfinishedError()
      }
    }
    if (this.endsEarly && this.isWaiting) {
      yield* this.#passTime(this.settledMs, () => !this.isWaiting)
      yield* this.#passTime(Math.max(this.nowMs, this.expectedMs))
    } else yield* this.#passTime(Math.max(this.nowMs, this.settledMs))
    this.waits.check()
    // Leave the nodes open: the application cannot be stopped, and closing them would fail its
    // calls.
    this.conclude()
    const { shortLane } = this
    if (shortLane !== undefined) {
      try {
        yield* this.#passTime(this.nowMs + SILENCE_MS, () => !shortLane.isShort())
      } catch {
        // Ignore errors after the end of the test. The marble expectation failed first.
      }
      throw shortLane.error()
    }
    this.checkEvent()
    this.completeChecks(replacements)
    yield* this.#passTime(this.nowMs)
    return (result as { readonly value: T }).value
  }

  sleep(ms: number): Promise<void> {
    checkArgument('sleep', 'ms', ms, MILLISECONDS)
    // The timer belongs to the current process, if there is one, so it pauses and crashes with that
    // process.
    return new Promise((resolve) => this.#after(ms, resolve))
  }

  override run(ms: number): void {
    this.#block('run', () => super.run(ms))
  }

  override runUntil(condition: () => boolean, withinMs: number): boolean {
    return this.#block('runUntil', () => super.runUntil(condition, withinMs))
  }

  override awaitLinks(withinMs?: number): void {
    this.#block('awaitLinks', () => super.awaitLinks(withinMs))
  }

  override as<T>(pid: Pid, work: (node: ClusterNode, local: SimulatedLocal) => T): T {
    try {
      return super.as(pid, work)
    } catch (error) {
      if (error !== EXITED) throw error
      return undefined as T
    }
  }

  override inject(fault: Fault | string): void {
    // The test's body can `await` before it injects a fault, so that pending continuations finish.
    // A fault schedule or a process cannot, so let the continuations of the stopped process still
    // run.
    const mayWait = !this.#isInEvent && this.tasks.owner === 'test'
    if (!mayWait) this.#allowStopping()
    super.inject(fault)
  }

  override outside(work: () => void): void {
    this.tasks.as('outside', () => super.outside(work))
  }

  protected override checkEvent(): void {
    const { tasks } = this
    if (this.#mayBlock && tasks.isPending) {
      this.#mayBlock = false
      if (!runQueuesNow()) throw waitError('run', 'with this version of Node.js')
      this.#mayBlock = true
      tasks.onEmpty()
    }
    this.#timers.onEventEnd()
    if (tasks.stopping.size > 0) tasks.stopping.clear()
    super.checkEvent()
  }

  #block<T>(call: string, passTime: () => T): T {
    if (!this.#mayBlock) throw waitError(call, 'after an await')
    this.#isInEvent = true
    try {
      return passTime()
    } finally {
      this.#isInEvent = false
    }
  }

  #allowStopping(): void {
    for (const { process } of this.cluster.instances.values())
      if (!process.paused) this.tasks.stopping.add(process)
  }

  *#passTime(untilMs: number, isDone: () => boolean = () => false): Pauses<boolean> {
    const { clock, microtasks, tasks } = this
    for (;;) {
      microtasks.drain()
      this.#isInEvent = false
      if (tasks.isPending) yield
      this.checkEvent()
      if (isDone()) return true
      this.#isInEvent = true
      if (clock.step(untilMs)) continue
      clock.advanceTo(untilMs)
      this.checkEvent()
      return isDone()
    }
  }

  #after(delayMs: number, work: () => void, isWanted?: () => boolean): { cancel(): void } {
    const { tasks } = this
    if (tasks.owner === 'fake')
      return this.time.after(delayMs, () => tasks.as('fake', work), isWanted)
    if (this.microtasks.process === undefined) this.#awaitTest(delayMs)
    return this.time.after(delayMs, work, isWanted)
  }

  #exit(process: TimedProcess, cause: 'exit' | 'fault'): void {
    this.tasks.stopping.add(process)
    if (!process.alive) return
    this.cluster.crash(process.pid)
    this.search?.onExit(process.pid, cause)
  }

  #awaitTest(delayMs: number): void {
    if (delayMs < Infinity) this.#testMs = Math.max(this.#testMs, this.nowMs + delayMs)
  }

  #onError(
    owner: Exclude<Owner, 'outside'>,
    error: unknown,
    kind: 'rejection' | 'exception',
  ): void {
    const isProcess = typeof owner !== 'string'
    if (error === EXITED || (isProcess && !owner.alive) || this.#fakes.isHangUp(error)) return
    if (owner === 'test' && kind === 'exception') return this.fail(error)
    const check = kind === 'rejection' ? 'no unhandled rejections' : 'no uncaught exceptions'
    const name = isProcess ? `process ${owner.pid}` : owner === 'test' ? 'the test' : 'a fake'
    this.violate(check, `in ${name}: ${describeThrown(error)}`, error)
    if (isProcess) this.#tellProcess?.(owner, error, kind)
  }
}

function waitError(call: string, when: string): ClusterError {
  return invalidArgument(call, [`cannot be called ${when}: use await world.sleep(ms)`])
}

function unfinishedError(): ClusterError {
  const found = `the test has waited for ${BODY_TIMEOUT_MS / 60_000} minutes of virtual time`
  const advice =
    'is it awaiting a crashed process, or real I/O? To wait longer on purpose, use world.sleep'
  return new ClusterError('CHECK_FAILED', `${found}: ${advice}`)
}

/**
 * Buffers the values that an async protocol emits on a `Subject` before it resolves with that
 * `Subject`.
 */
function keepEarlyOutputs(replacements: Replacements, tasks: NativeTasks): void {
  replacements.replace(
    Subject.prototype,
    'next',
    (next) =>
      function (this: Subject<unknown>, value: unknown): void {
        const isStarting = (tasks.owner as Partial<SimProcess>).isStarting === true
        if (isStarting && !this.observed && this.constructor === Subject) {
          const values = EARLY_OUTPUTS.get(this) ?? []
          if (values.length < KEPT_MAX) values.push(value)
          EARLY_OUTPUTS.set(this, values)
        }
        ;(next as Subject<unknown>['next']).call(this, value)
      },
  )
}
