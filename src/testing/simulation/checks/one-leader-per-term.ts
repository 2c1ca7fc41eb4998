/** Election safety, at most one leader per term, as a check over the trace. */
import { type Observable, filter, map } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { readCounterOf } from './trace-checks.ts'

/** The leader of a term. */
export interface Leadership {
  readonly term: number
  readonly leader: Pid
}

/**
 * Creates a check, for use with `world.check`, that verifies that all nodes agree on the leader of
 * each term.
 *
 * ```ts
 * world.check('one leader per term', oneLeaderPerTerm((value) => value as Leadership))
 * ```
 *
 * This is election safety (Ongaro and Ousterhout 2014, figure 3). The check's memory use grows with
 * the number of terms.
 *
 * @param leadershipOf extracts the leader from a protocol's output, or returns undefined if the
 *   output has none
 * @returns an Observable that emits once for each additional leader in a term
 */
export function oneLeaderPerTerm<Output = unknown>(
  leadershipOf: (value: Output, pid: Pid) => Leadership | undefined,
): (trace: Observable<TraceEvent<Output>>) => Observable<string> {
  return (trace) => {
    const leaders = new Map<number, Set<Pid>>()
    const countRead = readCounterOf(trace)
    return trace.pipe(
      map((event) => {
        const leadership =
          event.type === 'output' ? leadershipOf(event.value, event.pid) : undefined
        if (leadership === undefined) return undefined
        const { term, leader } = leadership
        if (leader !== undefined) countRead()
        const termLeaders = leaders.get(term) ?? new Set()
        const [first] = termLeaders
        const isNew = !termLeaders.has(leader)
        leaders.set(term, termLeaders.add(leader))
        return isNew && first !== undefined
          ? `nodes ${first} and ${leader} are both leaders in term ${term}`
          : undefined
      }),
      filter((contradiction) => contradiction !== undefined),
    )
  }
}
