/**
 * Calls of `Files` one after the other, written as a generator. A promise would run its steps in
 * microtasks, whose order a simulation does not control.
 *
 *     function* sizeOf(files: Files, name: string): Steps<number> {
 *       const file = yield* call<OpenFile>((done) => files.open(name, false, done))
 *       return yield* call<number>((done) => file.size(done))
 *     }
 */
import type { FilesCallback, FilesError } from '../ports/files.ts'

type Call = (done: FilesCallback<unknown>) => void

/** Steps that wait for calls, and throw the `FilesError` of one that fails. */
export type Steps<Result> = Generator<Call, Result, unknown>

/** Performs one call, and returns its value. */
export function* call<Value = void>(start: (done: FilesCallback<Value>) => void): Steps<Value> {
  return (yield start as Call) as Value
}

/** Runs all steps, and calls `done` with the result, or `failed` with an error that they throw. */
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

/** Returns whether a value is the error of a call, and not that of a bug. */
function isFilesError(error: unknown): error is FilesError {
  return typeof error === 'object' && error !== null && 'code' in error && 'message' in error
}
