/** Generator-based tasks, so that the same code can run sync and async scenarios. */

/**
 * A generator that runs plans. It yields promises, such as that of an async run, and is resumed
 * with their results.
 */
export type Runs<Result> = Generator<Promise<unknown>, Result, unknown>

/** Receives a progress line. */
export type Log = (line: string) => void

/** The log of the `explore` call that is currently executing. Several calls may interleave. */
export const running: { log: Log | undefined } = { log: undefined }

/** Runs a generator to completion synchronously. Throws if it yields a promise. */
export function finishNow<Result>(runs: Runs<Result>): Result {
  const { done, value } = runs.next()
  if (done !== true) throw new Error('an async scenario cannot run synchronously')
  return value
}

/**
 * Runs a generator to completion, awaiting its async runs.
 * @param log receives the warning about a stuck run
 */
export async function finish<Result>(runs: Runs<Result>, log?: Log): Promise<Result> {
  const resume = <T>(work: () => T): T => {
    running.log = log
    try {
      return work()
    } finally {
      running.log = undefined
    }
  }
  let step = resume(() => runs.next())
  while (step.done !== true) {
    step = await step.value.then(
      (result) => resume(() => runs.next(result)),
      (error: unknown) => resume(() => runs.throw(error)),
    )
  }
  return step.value
}
