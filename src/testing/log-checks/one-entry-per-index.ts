/** A trace check of state machine safety: all nodes apply the same entry at each index. */
import { type Observable, defer, mergeMap } from 'rxjs'
import { A_FUNCTION, type Rule, checkArgument } from '../../common/model/check-arguments.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { TraceEvent } from '../../node/recording/trace-event.ts'
import { keyOf, textOf } from '../values.ts'
import { readCounterOf } from '../simulation/checks/trace-checks.ts'

/** An entry of a replicated log that a node has applied. */
export interface AppliedEntry<Entry = unknown> {
  readonly index: number
  readonly entry: Entry
}

const AN_ENTRY: Rule = {
  expected: '{ index, entry } with a number as the index, or undefined',
  accepts: (value) => typeof Object(value).index === 'number' && 'entry' in Object(value),
}

/**
 * Creates a check, for use with `world.check`, that verifies that no two nodes apply different
 * entries at the same index, and that no node does so after a restart.
 *
 * ```ts
 * world.check('agreement', oneEntryPerIndex((value) => ('entry' in value ? value : undefined)))
 * ```
 *
 * This is state machine safety (Ongaro and Ousterhout 2014, figure 3). Entries are compared by
 * value. A node may skip indexes, as it does when it installs a snapshot.
 *
 * @param appliedOf extracts the entry from a protocol's output, or returns undefined if the output
 *   has none
 */
export function oneEntryPerIndex<Output = unknown>(
  appliedOf: (value: Output, pid: Pid) => AppliedEntry | undefined,
): (trace: Observable<TraceEvent<Output>>) => Observable<string> {
  checkArgument('oneEntryPerIndex', 'appliedOf', appliedOf, A_FUNCTION)
  return (trace) =>
    defer(() => {
      const firsts = new Map<
        number,
        { readonly pid: Pid; readonly key: string; readonly text: string }
      >()
      const countRead = readCounterOf(trace)
      return trace.pipe(
        mergeMap((event) => {
          if (event.type !== 'output') return []
          const { pid, value } = event
          const applied = appliedOf(value, pid)
          if (applied === undefined) return []
          checkArgument('oneEntryPerIndex', 'the result of appliedOf', applied, AN_ENTRY)
          const { entry } = applied
          if (entry !== undefined) countRead()
          // Store the entry as text, because the protocol may mutate it later.
          const key = keyOf(entry)
          const first = firsts.get(applied.index) ?? { pid, key, text: textOf(entry) }
          firsts.set(applied.index, first)
          if (first.key === key) return []
          return [
            `at index ${applied.index}, node ${first.pid} applied ${first.text} ` +
              `and node ${pid} applied ${textOf(entry)}`,
          ]
        }),
      )
    })
}
