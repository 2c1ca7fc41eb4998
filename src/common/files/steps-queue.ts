/** A queue for file operations. */
import { type Steps, runSteps } from './steps.ts'
import type { FilesError } from '../ports/files.ts'

/**
 * Runs `Steps` generators one at a time, in order. Once the queue is closed, no further ones start.
 */
export class StepsQueue {
  #waiting: (() => void)[] = []
  #isRunning = false
  #isClosed = false
  #closed: (() => void) | undefined

  run<Result>(
    steps: () => Steps<Result>,
    done: (result: Result) => void,
    failed: (error: FilesError) => void,
  ): void {
    if (this.#isClosed) return
    this.#waiting.push(() => {
      const end = (report: () => void): void => {
        this.#isRunning = false
        if (!this.#isClosed) report()
        this.#next()
      }
      runSteps(
        steps(),
        (result) => end(() => done(result)),
        (error) => end(() => failed(error)),
      )
    })
    this.#next()
  }

  /** Discards the queued steps, and calls `done` when the running ones have ended. */
  close(done: () => void): void {
    this.#isClosed = true
    this.#waiting = []
    this.#closed = done
    this.#next()
  }

  #next(): void {
    if (this.#isRunning) return
    const next = this.#waiting.shift()
    if (next !== undefined) {
      this.#isRunning = true
      next()
      return
    }
    const closed = this.#closed
    this.#closed = undefined
    closed?.()
  }
}
