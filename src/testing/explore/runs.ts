/** Lets one search serve both kinds of scenario: it pauses only where a run is async. */

/** Work that runs plans. It yields the promise of each async run, and gets its result back. */
export type Runs<Result> = Generator<Promise<unknown>, Result, unknown>

/** Finishes work that has no async runs. */
export function finishNow<Result>(runs: Runs<Result>): Result {
  const { done, value } = runs.next()
  if (done !== true) throw new Error('an async scenario cannot run synchronously')
  return value
}

/** Finishes work with runs of either kind. */
export async function finish<Result>(runs: Runs<Result>): Promise<Result> {
  let step = runs.next()
  while (step.done !== true) {
    step = await step.value.then(
      (result) => runs.next(result),
      (error: unknown) => runs.throw(error),
    )
  }
  return step.value
}
