/** The subscribers of a node's `onOneNode` and `singleton` jobs, for monitoring. */

/**
 * The most jobs to monitor. Further jobs are ignored, because job names may be built from user
 * data.
 */
const JOBS_MAX = 256
const STATES = ['waiting', 'standby', 'running', 'stopping'] as const

/**
 * The state of one subscriber to a job.
 *
 * - `waiting`: the subscriber knows of no owner of the job.
 * - `standby`: another subscriber owns the job, and this one is queued behind it.
 * - `stopping`: its run was aborted, and blocks the other subscribers until it has ended.
 */
export type JobState = (typeof STATES)[number]

/**
 * The number of a job's subscribers that are in one state. `group` is the store's name for a
 * `singleton` job, and '' otherwise.
 */
export interface JobReport {
  readonly name: string
  readonly group: string
  readonly state: JobState
  readonly count: number
}

export class JobSubscribers {
  readonly #jobs = new Map<string, { name: string; group: string; all: Set<() => JobState> }>()

  /** @returns a function to call once the subscriber has unsubscribed and its run has ended */
  add(name: string, group: string, stateOf: () => JobState): () => void {
    const key = JSON.stringify([name, group])
    const job = this.#jobs.get(key) ?? { name: name.toWellFormed(), group, all: new Set() }
    if (this.#jobs.size < JOBS_MAX) this.#jobs.set(key, job)
    job.all.add(stateOf)
    return () => void job.all.delete(stateOf)
  }

  /**
   * Returns the subscriber count for each job and state. Zero counts are included, because
   * OpenTelemetry repeats the last value of an omitted series.
   */
  report(): JobReport[] {
    return [...this.#jobs.values()].flatMap(({ name, group, all }) => {
      const states = [...all].map((stateOf) => stateOf())
      return STATES.map((state) => {
        return { name, group, state, count: states.filter((one) => one === state).length }
      })
    })
  }
}
