/** Finds processes that wait for a promise that nothing in their run will settle. */
import { promiseHooks } from 'node:v8'
import type { SimProcess } from '../cluster/sim-process.ts'
import { isOwn, userLine } from '../time/call-site.ts'
import { nondeterminismError } from '../time/nondeterminism.ts'
import type { Replacements } from '../time/replacements.ts'
import type { NativeTasks } from './native-tasks.ts'

interface Wait {
  /** The process that waits. Undefined for a fake. */
  readonly process: SimProcess | undefined
  readonly isOfEarlierRun: boolean
  readonly site: { readonly stack?: string }
}

/** Tracks the processes that await a promise created before the run. */
export class OutsideWaits {
  /** The pending waits, keyed by the promise that `await` or `then` created. */
  readonly #waits = new Map<object, Wait>()

  /** Tracks the waits until `replacements` are restored. */
  start(replacements: Replacements, tasks: NativeTasks): void {
    const stop = promiseHooks.createHook({
      init: (promise, parent: Promise<unknown> | undefined) => {
        if (parent === undefined) return
        const { owner } = tasks
        if (owner === 'test' || owner === 'outside') return
        const origin = tasks.originOf(parent)
        if (origin === 'this run' || (owner === 'fake' && origin === 'unknown')) return
        const site = {}
        Error.captureStackTrace(site)
        const isOfEarlierRun = origin === 'an earlier run'
        const process = owner === 'fake' ? undefined : (owner as SimProcess)
        this.#waits.set(promise, { process, isOfEarlierRun, site })
      },
      before: (promise) => void (this.#waits.size > 0 && this.#waits.delete(promise)),
    })
    replacements.onRestore(() => stop())
  }

  /** Whether any process still awaits such a promise, and so could resume after the run. */
  get hasAny(): boolean {
    return this.#waits.size > 0
  }

  /**
   * Throws if a process still awaits a promise from before the run. Call it at the end of the run.
   * A handler may deliberately await a test's promise that never settles, so such a promise counts
   * only while the process is starting. A promise that an earlier run created always counts, also if
   * a fake awaits it.
   * @throws ClusterError `NONDETERMINISTIC`
   */
  check(): void {
    for (const { process, isOfEarlierRun, site } of this.#waits.values()) {
      if (!isOfEarlierRun && !(process?.alive && process.isStarting)) continue
      const lines = (site.stack ?? '').split('\n').slice(1)
      const where = userLine(lines.filter((line) => !isOwn(line))) ?? 'in its protocol'
      const what = `${process ? `process ${process.pid}` : 'a fake'} is stalled: it waits for a promise`
      if (isOfEarlierRun)
        throw nondeterminismError(
          `${what} that an earlier run left pending, such as a lock,`,
          where,
          'create databases and locks anew in each run, for example with fake(name, create)',
        )
      throw nondeterminismError(
        `${what} from before the run`,
        where,
        'await that promise before the run, or create it in the protocol',
      )
    }
  }
}
