/** The calls of one process on its disk, and the time that they take. */
import type { FilesCallback } from '../../../common/ports/files.ts'
import type { DiskClock, SimDisk } from './sim-disk.ts'
import type { Work } from '../time/virtual-clock.ts'
import { toMicros } from '../time/micros.ts'

/** How long every call but a sync takes, in milliseconds. */
const CALL_MS = 0.01

/** What a callback gets. */
export type CallResult<Value = void> = Parameters<FilesCallback<Value>>

/** One call on a disk. */
export interface DiskCall<Value = void> {
  /** Only a sync has it: takes note of what the sync covers. */
  readonly begin?: () => void
  /** Takes effect. */
  readonly end: () => CallResult<Value>
  /** Takes effect in part, because the process is killed meanwhile. */
  readonly interrupt?: () => void
}

/** The process that makes the calls. */
export interface CallingProcess {
  /** Runs `work` for a result that arrived: now, after the resume, or never if it is dead. */
  receive(work: Work): void
}

/** Performs the calls of one process, until it dies. */
export class DiskCalls {
  readonly disk: SimDisk
  readonly #process: CallingProcess
  readonly #clock: DiskClock
  /** Those with calls that have not ended. */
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

  /** Performs the first call of a queue. The disk goes on while the process is paused. */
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

  /** Ends all calls: each may have taken effect or not. No callback is called from now on. */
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

  /** Lets any number of calls take effect up to the first sync, and the next one in part. */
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
