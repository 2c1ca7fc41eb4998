/** Lets one search serve both kinds of scenario: it pauses only where a run is async. */

/** Work that runs plans. It yields the promise of each async run, and gets its result back. */
export type Runs<Result> = Generator<Promise<unknown>, Result, unknown>

/** Takes a line of progress. */
export type Log = (line: string) => void

/** The log of the search whose work is running now. Several searches may take turns. */
export const running: { log: Log | undefined } = { log: undefined }

/** Finishes work that has no async runs. */
export function finishNow<Result>(runs: Runs<Result>): Result {
  const { done, value } = runs.next()
  if (done !== true) throw new Error('an async scenario cannot run synchronously')
  return value
}

/** Finishes work with runs of either kind. @param log is told of a run that is stuck */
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
