/**
 * Fetches about one copy of a history from several keepers.
 *
 * A node that has nothing yet would get everything from each of them. So it asks all for a count,
 * fetches from the one that has most, and then asks the others with the checksums of that. Just
 * taking any keeper first would not do: it may be a newcomer too, or keep only a few subjects.
 */
import { EMPTY, type Observable, type SchedulerLike, TimeoutError, catchError } from 'rxjs'
import { concat, concatMap, filter, forkJoin, from, map, merge, mergeMap } from 'rxjs'
import { of, shareReplay, take, takeUntil, tap, timer, toArray } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import type { Exchange } from './exchange.ts'
import type { Fetched } from './fetch.ts'

/** How long one silent keeper holds up the others. Far above a round trip between regions. */
const PATIENCE_MS = 1_000
/** On a link that is too slow for that patience, further attempts would only take time. */
const SOURCES_MAX = 2

/** A keeper has answered for all patterns, or has failed. */
export type Outcome = { readonly pid: Pid } & (
  { readonly head: Fetched } | { readonly error: unknown }
)

/** Emits the outcome of asking one keeper for all that differs. */
export function outcomeOf(exchange: Exchange, pid: Pid, patienceMs?: number): Observable<Outcome> {
  return exchange.ask(pid, patienceMs).pipe(
    map((head) => ({ pid, head })),
    catchError((error: unknown) => of({ pid, error })),
  )
}

/** Emits one outcome for each keeper. @param renew returns an exchange that describes what has come */
export function fetchOneCopy(
  pids: ReadonlySet<Pid>,
  exchange: Exchange,
  renew: () => Exchange,
  scheduler: SchedulerLike,
): Observable<Outcome> {
  const countOf = (pid: Pid): Observable<Outcome & { readonly count: number }> =>
    exchange.count(pid).pipe(
      map((answer) => ({ pid, ...answer })),
      catchError((error: unknown) => of({ pid, error, count: 0 })),
    )
  const counts = from(pids).pipe(mergeMap(countOf), shareReplay({ refCount: true }))
  const sources = counts.pipe(filter(({ count }) => count > 0))
  const done = new Set<Pid>()
  let hasCopy = false
  const first = sources.pipe(
    takeUntil(forkJoin([timer(PATIENCE_MS, scheduler), sources.pipe(take(1))])),
    toArray(),
    mergeMap((all) => all.sort((one, other) => other.count - one.count).slice(0, SOURCES_MAX)),
    concatMap(({ pid }) => (hasCopy ? EMPTY : outcomeOf(exchange, pid, PATIENCE_MS))),
    filter((outcome) => !isTooSlow(outcome)),
    tap((outcome) => {
      done.add(outcome.pid)
      hasCopy = 'head' in outcome
    }),
  )
  let later: Exchange | undefined
  const others = sources.pipe(
    filter(({ pid }) => !done.has(pid)),
    mergeMap(({ pid }) => outcomeOf((later ??= renew()), pid)),
  )
  return merge(counts.pipe(filter(({ count }) => count === 0)), concat(first, others))
}

/** A keeper that has sent nothing within the patience is asked again with the others. */
function isTooSlow(outcome: Outcome): boolean {
  return (
    'error' in outcome && outcome.error instanceof TimeoutError && outcome.error.info?.seen === 0
  )
}
