/** A first-in, first-out queue that runs all its tasks in one scheduled call. */

/**
 * Runs `task` later, never synchronously. Examples are `Environment.microtask`, `queueMicrotask`
 * and `setImmediate`.
 */
export type ScheduleTask = (task: () => void) => void

/**
 * Runs all queued tasks in one scheduled call.
 *
 * Tasks added during that call wait for the next one, so two ends that keep answering each other
 * still let other work run.
 */
export class TaskQueue {
  readonly #schedule: ScheduleTask
  #queued: (() => void)[] = []

  constructor(schedule: ScheduleTask) {
    this.#schedule = schedule
  }

  /** Adds a task. If the task throws, the error is rethrown from a separate scheduled call. */
  enqueue(task: () => void): void {
    if (this.#queued.push(task) === 1) this.#schedule(() => this.#runQueued())
  }

  #runQueued(): void {
    const tasks = this.#queued
    this.#queued = []
    for (const task of tasks) {
      try {
        task()
      } catch (error) {
        this.#schedule(() => {
          throw error
        })
      }
    }
  }
}
