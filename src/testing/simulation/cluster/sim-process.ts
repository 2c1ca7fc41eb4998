/** A simulated process, with its own clock, random source and state (running, paused or dead). */
import { Subject } from 'rxjs'
import {
  ScheduledTask,
  type Timer,
  type VirtualClock,
  type Work,
  runWork,
} from '../time/virtual-clock.ts'
import { DiskCalls } from '../disk/disk-calls.ts'
import type { Files } from '../../../common/ports/files.ts'
import type { MicrotaskQueue, TimedProcess } from '../time/microtask-queue.ts'
import { type Random, seededRandom } from '../../../common/base/seeded-random.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { ProcessFiles } from '../disk/process-files.ts'
import { SimDisks } from '../disk/sim-disk.ts'
import { atOrAfter, toMicros } from '../time/micros.ts'

/** A timer that belongs to a process. */
class ProcessTimer extends ScheduledTask {
  readonly #process: SimProcess
  /** Undefined once the timer is cancelled, which can also happen while a pause defers it. */
  #work: Work | undefined

  constructor(process: SimProcess, work: Work) {
    super()
    this.#process = process
    this.#work = work
  }

  run(): void {
    if (this.#work !== undefined) this.#process.runTimer(this)
  }

  /** Runs the callback, unless the timer was cancelled while a pause deferred it. */
  fire(): void {
    if (this.#work !== undefined) this.#process.run(this.#work)
  }

  override cancel(): void {
    this.#work = undefined
    super.cancel()
  }
}

/** A timer set by the protocol. `fireNextTimer` can make it fire early. */
class ProtocolTimer implements Timer {
  readonly #pending: Set<ProtocolTimer>
  readonly #work: Work
  timer: Timer

  constructor(process: SimProcess, pending: Set<ProtocolTimer>, atMs: number, work: Work) {
    this.#pending = pending.add(this)
    this.#work = work
    this.timer = process.at(atMs, this)
  }

  get atMs(): number {
    return this.timer.atMs
  }

  run(): void {
    this.#pending.delete(this)
    runWork(this.#work)
  }

  cancel(): void {
    this.#pending.delete(this)
    this.timer.cancel()
  }
}

/**
 * A process, from its start to its end. All its work runs through `run`, which defers it while the
 * process is paused, and drops it when the process is dead.
 */
export class SimProcess implements TimedProcess {
  readonly pid: Pid
  readonly restarts: number
  /** When the process started, on its monotonic clock. */
  readonly startedMs: number
  readonly random: Random
  readonly storage: Map<string, unknown>
  readonly shared: Map<unknown, unknown>
  /** The commands that the protocol receives as its third argument. */
  readonly commands = new Subject<unknown>()
  /** Receives the values of `local.output`. */
  onOutput: ((value: unknown) => void) | undefined
  /**
   * Whether the protocol function has been called, but has not yet returned or, if it is async,
   * resolved.
   */
  isStarting = false
  /** The latest value passed to `local.report`. */
  reported: unknown
  /** Whether `fireNextTimer` found no timer, and is waiting for the protocol to set one. */
  awaitsTimer = false
  #protocolTimers: Set<ProtocolTimer> | undefined
  /** How far `fireNextTimer` has moved the protocol's clocks ahead of the node's. */
  #aheadMs = 0
  #endings: (() => void)[] | undefined
  readonly #clock: VirtualClock
  readonly #microtasks: MicrotaskQueue
  readonly #disks: SimDisks
  /** Undefined until the process uses its disk. */
  #diskCalls: DiskCalls | undefined
  #files: Files | undefined
  #state: 'running' | 'paused' | 'dead' = 'running'
  /**
   * The microtasks, timers and inputs (such as packets) that were deferred while the process was
   * paused.
   */
  #deferredMicrotasks: Work[] = []
  #deferredTimers: ProcessTimer[] = []
  #deferredPackets: Work[] = []
  /**
   * The number of deferred inputs, such as packets, that are still to be handled after a resume.
   */
  #backlog = 0
  /**
   * The clock rate. Local time is `#localMs + (now - #worldMs) * #rate`, where `now` is the global
   * virtual time.
   */
  #rate: number
  #localMs = 0
  #worldMs = 0
  #offsetMs = 0

  constructor(
    clock: VirtualClock,
    microtasks: MicrotaskQueue,
    identity: {
      readonly pid: Pid
      readonly restarts: number
      readonly seed: number
      /** The rate at which the machine's clocks have run since time 0. Default: 1. */
      readonly rate?: number | undefined
    },
    storage = new Map<string, unknown>(),
    disks = new SimDisks(clock, identity.seed),
    shared = new Map<unknown, unknown>(),
  ) {
    this.#clock = clock
    this.#microtasks = microtasks
    this.pid = identity.pid
    this.restarts = identity.restarts
    this.random = seededRandom(identity.seed * 1_000_003 + identity.pid * 1_009 + identity.restarts)
    this.storage = storage
    this.shared = shared
    this.#disks = disks
    this.#rate = identity.rate ?? 1
    this.startedMs = this.#localMs = clock.nowMs * this.#rate
    this.#worldMs = clock.nowMs
  }

  /** The process's folder on its simulated disk. */
  get disk(): Files {
    this.#diskCalls ??= new DiskCalls(this, this.#clock, this.#disks.of(this.pid))
    return (this.#files ??= new ProcessFiles(this.#diskCalls))
  }

  get alive(): boolean {
    return this.#state !== 'dead'
  }

  get paused(): boolean {
    return this.#state === 'paused'
  }

  /**
   * The process's monotonic clock, in milliseconds. It may run fast or slow, but never goes back.
   */
  get nowMs(): number {
    return this.#localMs + (this.#clock.nowMs - this.#worldMs) * this.#rate
  }

  /** The process's wall clock, which a `skew` fault may shift. */
  get wallMs(): number {
    return this.protocolMs + this.#offsetMs
  }

  /**
   * The monotonic clock as the protocol sees it, including the time that `fireNextTimer` skipped.
   */
  get protocolMs(): number {
    return this.nowMs + this.#aheadMs
  }

  /** Sets a timer of the protocol, at `atMs` of the protocol's clock. */
  protocolAt(atMs: number, work: Work): Timer {
    if (this.awaitsTimer)
      this.#clock.at(this.#clock.nowMs, () => this.awaitsTimer && this.fireNextTimer())
    return new ProtocolTimer(this, (this.#protocolTimers ??= new Set()), atMs - this.#aheadMs, work)
  }

  /**
   * Advances the protocol's clocks to its next timer. Just firing the timer is not enough, because
   * operators such as `debounceTime` would read the clock and wait again.
   */
  fireNextTimer(): void {
    const timers = [...(this.#protocolTimers ?? [])]
      .filter(({ atMs }) => atMs < Infinity)
      .toSorted((a, b) => a.atMs - b.atMs)
    this.awaitsTimer = timers[0] === undefined
    if (timers[0] === undefined) return
    const { nowMs } = this.#clock
    const skippedMs = Math.max(0, timers[0].atMs - nowMs)
    this.#aheadMs += skippedMs * this.#rate
    for (const one of timers) {
      one.timer.cancel()
      one.timer = this.#clock.schedule(toMicros(one.atMs - skippedMs), new ProcessTimer(this, one))
    }
  }

  /** Schedules `work` at `atMs` on this process's clock. */
  at(atMs: number, work: Work): Timer {
    const { nowMs } = this.#clock
    const inMs = (atMs - this.nowMs) / this.#rate
    return this.#clock.schedule(atOrAfter(nowMs + inMs, nowMs), new ProcessTimer(this, work))
  }

  /**
   * Runs `work` as this process. Defers it if the process is paused, and drops it if the process is
   * dead.
   */
  run(work: Work): void {
    if (this.#state === 'paused') this.#deferredMicrotasks.push(work)
    if (this.#state !== 'running') return
    const microtasks = this.#microtasks
    const previous = microtasks.process
    microtasks.process = this
    try {
      runWork(work)
    } catch (error) {
      if (microtasks.native === undefined) throw error
      microtasks.native.onThrown(this, error)
    } finally {
      microtasks.process = previous
    }
  }

  /** Fires a due timer, or defers it if the process is paused. */
  runTimer(timer: ProcessTimer): void {
    if (this.#state === 'paused') this.#deferredTimers.push(timer)
    else timer.fire()
  }

  /**
   * Handles an input, such as a packet, a command or a disk result, after any inputs that a pause
   * has deferred.
   */
  receive(work: Work): void {
    if (this.#backlog === 0) this.#receiveNow(work)
    else this.#clock.at(this.#clock.nowMs, () => this.receive(work))
  }

  #receiveNow(work: Work): void {
    if (this.#state === 'paused') this.#deferredPackets.push(work)
    else this.run(work)
  }

  /** Runs `work` as this process now, even if it is paused. */
  runAs<T>(work: () => T): T {
    const microtasks = this.#microtasks
    const previous = microtasks.process
    microtasks.process = this
    try {
      return work()
    } finally {
      microtasks.process = previous
    }
  }

  /** Queues `work` to run after the current event. */
  microtask(work: Work): void {
    this.#microtasks.enqueue(work, this)
  }

  pause(): void {
    if (this.#state === 'running') this.#state = 'paused'
  }

  /**
   * Resumes the process, and schedules each deferred task as a separate event. By default, overdue
   * timers run before packets, as in a real process that was stopped while idle. `isInboxFirst`
   * reverses that, as can happen after a stall inside a handler.
   */
  resume(isInboxFirst = false): void {
    if (this.#state !== 'paused') return
    this.#state = 'running'
    const [microtasks, timers, packets] = this.#takeDeferred()
    const { nowMs } = this.#clock
    for (const work of microtasks) this.#clock.at(nowMs, () => this.run(work))
    const scheduleTimers = (): void => {
      for (const timer of timers) this.#clock.at(nowMs, () => this.runTimer(timer))
    }
    if (!isInboxFirst) scheduleTimers()
    this.#backlog += packets.length
    for (const work of packets) {
      this.#clock.at(nowMs, () => {
        this.#backlog--
        this.#receiveNow(work)
      })
    }
    if (isInboxFirst) scheduleTimers()
  }

  #takeDeferred(): readonly [Work[], ProcessTimer[], Work[]] {
    const deferred = [
      this.#deferredMicrotasks,
      this.#deferredTimers,
      this.#deferredPackets,
    ] as const
    this.#deferredMicrotasks = []
    this.#deferredTimers = []
    this.#deferredPackets = []
    return deferred
  }

  /** Ends the process: none of its work runs from now on. */
  die(): void {
    this.#state = 'dead'
    this.#takeDeferred()
    this.#diskCalls?.processDied()
    for (const work of this.#endings?.splice(0) ?? []) work()
  }

  /** Calls `work` when the process ends. */
  onEnd(work: () => void): void {
    ;(this.#endings ??= []).push(work)
  }

  /** Returns whether this process belongs to the simulation that owns `microtasks`. */
  isOf(microtasks: MicrotaskQueue): boolean {
    return microtasks === this.#microtasks
  }

  /** Sets the rate of the process's clocks, and moves its wall clock ahead by `offsetMs`. */
  skew(rate: number, offsetMs: number): void {
    this.#offsetMs += offsetMs
    this.#localMs = this.nowMs
    this.#worldMs = this.#clock.nowMs
    this.#rate = rate
  }
}
