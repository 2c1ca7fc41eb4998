/** Keeps what an async protocol emits on a `Subject` before it resolves with that `Subject`. */
import { Subject } from 'rxjs'
import { EARLY_OUTPUTS } from '../cluster/run-protocol.ts'
import type { SimProcess } from '../cluster/sim-process.ts'
import type { Replacements } from '../time/replacements.ts'
import type { NativeTasks } from './native-tasks.ts'

/** A protocol that loops for ever is always starting. */
const KEPT_MAX = 1_000

/** Notes the values that nobody hears while a process starts. */
export function keepEarlyOutputs(replacements: Replacements, tasks: NativeTasks): void {
  replacements.replace(
    Subject.prototype,
    'next',
    (next) =>
      function (this: Subject<unknown>, value: unknown): void {
        const isStarting = (tasks.owner as Partial<SimProcess>).isStarting === true
        if (isStarting && !this.observed && this.constructor === Subject) {
          const values = EARLY_OUTPUTS.get(this) ?? []
          if (values.length < KEPT_MAX) values.push(value)
          EARLY_OUTPUTS.set(this, values)
        }
        ;(next as Subject<unknown>['next']).call(this, value)
      },
  )
}
