/** The jobs of `onOneNode` that run on a node. It keeps their presence entries until they end. */
import type { Environment } from '../../../common/ports/environment.ts'

/** Lets a closing node wait for its jobs. */
export class RunningJobs {
  readonly #jobs = new Set<{ readonly name: string }>()
  #onIdle: (() => void) | undefined

  get isBusy(): boolean {
    return this.#jobs.size > 0
  }

  get names(): string[] {
    return [...this.#jobs].map(({ name }) => name)
  }

  /** @returns to be called when the job has ended */
  add(name: string): () => void {
    const job = { name }
    this.#jobs.add(job)
    return () => {
      this.#jobs.delete(job)
      if (this.#onIdle !== undefined) this.whenIdle(this.#onIdle)
    }
  }

  whenIdle(onIdle: () => void): void {
    this.#onIdle = this.isBusy ? onIdle : undefined
    if (!this.isBusy) onIdle()
  }

  /** Stops waiting, and warns of each job that still runs. */
  abandon({ warn }: Pick<Environment, 'warn'>): void {
    this.#onIdle = undefined
    for (const { name } of this.#jobs) {
      const problem = `the job ${JSON.stringify(name)} was still running when close() timed out`
      warn?.(
        `${problem}, and another node may now start it: make the job stop when its signal is ` +
          'aborted',
      )
    }
  }
}
