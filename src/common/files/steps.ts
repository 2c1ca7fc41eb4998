/**
 * Generator-based coroutines for sequences of `Files` calls. They replace `async` and `await`,
 * whose microtasks a simulation cannot order.
 *
 *     function* sizeOf(files: Files, name: string): Steps<number> {
 *       const file = yield* call<OpenFile>((done) => files.open(name, false, done))
 *       return yield* call<number>((done) => file.size(done))
 *     }
 */
import type { FilesCallback, FilesError } from '../ports/files.ts'

type Call = (done: FilesCallback<unknown>) => void

/**
 * A generator that yields `Files` calls. If a call fails, its `FilesError` is thrown inside the
 * generator.
 */
export type Steps<Result> = Generator<Call, Result, unknown>

/** Performs one call, and returns its value. */
export function* call<Value = void>(start: (done: FilesCallback<Value>) => void): Steps<Value> {
  return (yield start as Call) as Value
}

/**
 * Drives a `Steps` generator to its end. Calls `done` with its result, or `failed` with the
 * `FilesError` that it throws.
 */
export function runSteps<Result>(
  steps: Steps<Result>,
  done: (result: Result) => void,
  failed: (error: FilesError) => void,
): void {
  const advance = (error: FilesError | undefined, value?: unknown): void => {
    let step: IteratorResult<Call, Result>
    try {
      step = error === undefined ? steps.next(value) : steps.throw(error)
    } catch (thrown) {
      if (!isFilesError(thrown)) throw thrown
      failed(thrown)
      return
    }
    if (step.done === true) done(step.value)
    else step.value(advance)
  }
  advance(undefined)
}

/** Returns whether a thrown value is an error from a file call, as opposed to a bug. */
function isFilesError(error: unknown): error is FilesError {
  return typeof error === 'object' && error !== null && 'code' in error && 'message' in error
}
