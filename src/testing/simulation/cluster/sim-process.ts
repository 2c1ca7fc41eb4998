/** A simulated process: its clock, its random source, and whether it runs. */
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
  /** Undefined once cancelled, which is possible even while it is deferred by a pause. */
  #work: Work | undefined

  constructor(process: SimProcess, work: Work) {
    super()
    this.#process = process
    this.#work = work
  }

  run(): void {
    if (this.#work !== undefined) this.#process.runTimer(this)
  }

  /** Runs its work, unless it was cancelled while a pause deferred it. */
  fire(): void {
    if (this.#work !== undefined) this.#process.run(this.#work)
  }

  override cancel(): void {
    this.#work = undefined
    super.cancel()
  }
}

/** A timer of the protocol, which `fireNextTimer` can bring forward. */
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
  /** When it started, on its monotonic clock. */
  readonly startedMs: number
  readonly random: Random
  readonly storage: Map<string, unknown>
  readonly shared: Map<unknown, unknown>
  /** The third argument of its protocol. */
  readonly commands = new Subject<unknown>()
  /** Receives the values of `local.output`. */
  onOutput: ((value: unknown) => void) | undefined
  /** Whether its protocol has yet to return, or to resolve. */
  isStarting = false
  /** The argument of the last `local.report`. */
  reported: unknown
  /** Whether `fireNextTimer` has found no timer, and waits for the protocol to set one. */
  awaitsTimer = false
  #protocolTimers: Set<ProtocolTimer> | undefined
  /** How far `fireNextTimer` has moved the protocol's clocks ahead of those of its node. */
  #aheadMs = 0
  #endings: (() => void)[] | undefined
  readonly #clock: VirtualClock
  readonly #microtasks: MicrotaskQueue
  readonly #disks: SimDisks
  /** Undefined until the process uses its disk. */
  #diskCalls: DiskCalls | undefined
  #files: Files | undefined
  #state: 'running' | 'paused' | 'dead' = 'running'
  /** What became due, or arrived, while the process was paused. */
  #deferredMicrotasks: Work[] = []
  #deferredTimers: ProcessTimer[] = []
  #deferredPackets: Work[] = []
  /** How many deferred packets have not been received since the process was resumed. */
  #backlog = 0
  /** Local time is `#localMs + (now - #worldMs) * #rate`, where `now` is the time of the world. */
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
      /** The rate of its machine's clocks since time 0. Default: 1. */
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

  /** The folder on its disk. */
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

  /** Its monotonic clock, in milliseconds. It may run fast or slow, but never goes back. */
  get nowMs(): number {
    return this.#localMs + (this.#clock.nowMs - this.#worldMs) * this.#rate
  }

  /** Its wall clock, which `skew` may set wrong. */
  get wallMs(): number {
    return this.protocolMs + this.#offsetMs
  }

  /** Its monotonic clock, as the protocol reads it. */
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
   * Moves the protocol's clocks ahead to its next timer. Firing the timer alone would not do:
   * operators such as `debounceTime` read the clock, and wait again.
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

  /** Schedules `work` at `atMs` of its own clock. */
  at(atMs: number, work: Work): Timer {
    const { nowMs } = this.#clock
    const inMs = (atMs - this.nowMs) / this.#rate
    return this.#clock.schedule(atOrAfter(nowMs + inMs, nowMs), new ProcessTimer(this, work))
  }

  /** Runs `work` as this process: now, after its resume, or never if it is dead. */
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

  /** Fires a timer that is due: now, or after the resume. */
  runTimer(timer: ProcessTimer): void {
    if (this.#state === 'paused') this.#deferredTimers.push(timer)
    else timer.fire()
  }

  /** Runs `work` for a packet that arrived: now, or after the packets that arrived before. */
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
   * Schedules the deferred work now, each piece as an event of its own. A real process that was stopped
   * while idle runs its overdue timers first. One that stalled in a handler may read its sockets first.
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

  /** Returns whether it is a process of the simulation with this queue. */
  isOf(microtasks: MicrotaskQueue): boolean {
    return microtasks === this.#microtasks
  }

  /** Sets the rate of its clocks, and moves its wall clock ahead by `offsetMs`. */
  skew(rate: number, offsetMs: number): void {
    this.#offsetMs += offsetMs
    this.#localMs = this.nowMs
    this.#worldMs = this.#clock.nowMs
    this.#rate = rate
  }
}
