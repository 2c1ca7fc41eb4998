/** Runs steps one after another. */
import { type Steps, runSteps } from './steps.ts'
import type { FilesError } from '../ports/files.ts'

/** Steps that wait for those before them. Once it is closed, nothing begins any more. */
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

  /** Drops what waits, and calls `done` when the present steps have ended. */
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
