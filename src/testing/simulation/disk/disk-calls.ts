/** Simulates the disk calls of one process, and their latency. */
import type { FilesCallback } from '../../../common/ports/files.ts'
import type { DiskClock, SimDisk } from './sim-disk.ts'
import type { Work } from '../time/virtual-clock.ts'
import { toMicros } from '../time/micros.ts'

/** The duration of every disk call other than a sync, in milliseconds. */
const CALL_MS = 0.01

/** The arguments for the callback of a disk call. */
export type CallResult<Value = void> = Parameters<FilesCallback<Value>>

/** One call on a disk. */
export interface DiskCall<Value = void> {
  /** Set only for a sync. Captures the changes that the sync will make durable. */
  readonly begin?: () => void
  /** Applies the call's effect, and returns its result. */
  readonly end: () => CallResult<Value>
  /** Applies part of the call's effect, when the process is killed during the call. */
  readonly interrupt?: () => void
}

/** The process that makes the calls. */
export interface CallingProcess {
  /**
   * Runs the callback of a finished call. Defers it if the process is paused, and drops it if the
   * process is dead.
   */
  receive(work: Work): void
}

/** Performs the calls of one process, until it dies. */
export class DiskCalls {
  readonly disk: SimDisk
  readonly #process: CallingProcess
  readonly #clock: DiskClock
  /** The queues that have a call in progress. */
  readonly #busy = new Set<CallQueue>()
  #isDead = false

  constructor(process: CallingProcess, clock: DiskClock, disk: SimDisk) {
    this.#process = process
    this.#clock = clock
    this.disk = disk
    disk.processStarted()
  }

  /** Starts a disk call without waiting for earlier ones. */
  add<Value>(call: DiskCall<Value>, done: FilesCallback<Value>): void {
    new CallQueue(this).add(call, done)
  }

  /**
   * Calls `end` when the first call of `queue` finishes. The disk keeps working while the process
   * is paused.
   */
  perform(queue: CallQueue, isSync: boolean, end: () => Work): void {
    if (this.#isDead) return
    this.#busy.add(queue)
    const endUnlessDead = (): void => {
      if (this.#isDead) return
      this.#busy.delete(queue)
      this.#process.receive(end())
    }
    if (isSync) this.disk.afterSync(endUnlessDead)
    else this.#clock.at(toMicros(this.#clock.nowMs + CALL_MS), endUnlessDead)
  }

  /**
   * Interrupts all pending calls, each of which may or may not take effect. No callback runs
   * afterwards.
   */
  processDied(): void {
    if (this.#isDead) return
    this.#isDead = true
    for (const queue of this.#busy) queue.interrupt()
    this.disk.processDied()
  }
}

/** Performs calls one after the other. */
export class CallQueue {
  readonly #calls: DiskCalls
  readonly #queue: { readonly call: DiskCall<unknown>; readonly done: FilesCallback<unknown> }[] =
    []

  constructor(calls: DiskCalls) {
    this.#calls = calls
  }

  add<Value>(call: DiskCall<Value>, done: FilesCallback<Value>): void {
    this.#queue.push({ call, done: done as FilesCallback<unknown> })
    if (this.#queue.length === 1) this.#beginFirst()
  }

  /**
   * Simulates a crash: a random number of queued calls take effect, and the next one may take
   * effect in part. Stops at the first sync. If a file's sync has begun, `SimFile.processDied`
   * decides its outcome.
   */
  interrupt(): void {
    const calls = this.#queue.map(({ call }) => call)
    const sync = calls.findIndex(({ begin }) => begin !== undefined)
    const possible = sync < 0 ? calls.length : sync
    const ended = Math.floor(this.#calls.disk.random() * (possible + 1))
    for (const call of calls.slice(0, ended)) call.end()
    calls[ended]?.interrupt?.()
  }

  #beginFirst(): void {
    const first = this.#queue[0]
    if (first === undefined) return
    const { call, done } = first
    call.begin?.()
    this.#calls.perform(this, call.begin !== undefined, () => {
      const result = call.end()
      this.#queue.shift()
      this.#beginFirst()
      return () => done(...result)
    })
  }
}
