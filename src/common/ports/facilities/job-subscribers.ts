/** The subscribers of a node's `onOneNode` and `singleton` jobs, for monitoring. */

/** Names may be made from data. Jobs beyond this number are not monitored. */
const JOBS_MAX = 256
const STATES = ['waiting', 'standby', 'running', 'stopping'] as const

/**
 * - `waiting`: the subscriber knows of no owner of the job.
 * - `standby`: it is in line behind an owner.
 * - `stopping`: its run was aborted, and keeps the others waiting until it has ended.
 */
export type JobState = (typeof STATES)[number]

/** The subscribers of one job that are in one state. `group` is a singleton's store, or ''. */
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

  /** Includes the counts of 0, because OpenTelemetry repeats the last value of an omitted series. */
  report(): JobReport[] {
    return [...this.#jobs.values()].flatMap(({ name, group, all }) => {
      const states = [...all].map((stateOf) => stateOf())
      return STATES.map((state) => {
        return { name, group, state, count: states.filter((one) => one === state).length }
      })
    })
  }
}
