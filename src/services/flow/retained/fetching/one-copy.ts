/**
 * Fetches about one copy of a history from several keepers.
 *
 * A node that has nothing yet would get everything from each of them. So it asks all for a count,
 * fetches from the one that has most, and then asks the others with the checksums of that. Just
 * taking any keeper first would not do: it may be a newcomer too, or keep only a few subjects.
 */
import { EMPTY, type Observable, type SchedulerLike, TimeoutError, catchError } from 'rxjs'
import { concat, concatMap, delay, filter, from, map, merge, mergeMap } from 'rxjs'
import { of, shareReplay, take, takeUntil, tap, toArray } from 'rxjs'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Exchange } from './exchange.ts'
import type { Fetched } from './fetch.ts'

/**
 * How long a first fetch waits for one silent keeper before it turns to others. Far above a round
 * trip between regions.
 */
const SILENT_KEEPER_TIMEOUT_MS = 1_000

/** The result of asking one keeper: the head of its answer, or the error. */
export type Outcome = { readonly pid: Pid } & (
  { readonly head: Fetched } | { readonly error: unknown }
)

/** Fetches from one keeper all entries that differ, and emits the outcome. */
export function outcomeOf(
  exchange: Exchange,
  pid: Pid,
  headTimeoutMs?: number,
): Observable<Outcome> {
  return exchange.ask(pid, headTimeoutMs).pipe(
    map((head) => ({ pid, head })),
    catchError((error: unknown) => of({ pid, error })),
  )
}

/**
 * Fetches from all these keepers, the fullest first, and emits one outcome for each.
 *
 * @param renew returns an exchange whose checksums include what has been fetched so far
 */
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
    takeUntil(sources.pipe(take(1), delay(SILENT_KEEPER_TIMEOUT_MS, scheduler))),
    toArray(),
    map((all) => all.sort((one, other) => other.count - one.count).slice(0, 2)),
    mergeMap((two) => two.map(({ pid }) => ({ pid, isLast: pid === two.at(-1)?.pid }))),
    // Of the two fullest keepers, the last gets all the time that it needs. Otherwise a slow link
    // would time out twice, and then fetch a copy from every keeper.
    concatMap(({ pid, isLast }) =>
      hasCopy ? EMPTY : outcomeOf(exchange, pid, isLast ? undefined : SILENT_KEEPER_TIMEOUT_MS),
    ),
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

/**
 * Returns whether a keeper has sent nothing within `SILENT_KEEPER_TIMEOUT_MS`. It is then asked
 * again with the others.
 */
function isTooSlow(outcome: Outcome): boolean {
  return (
    'error' in outcome && outcome.error instanceof TimeoutError && outcome.error.info?.seen === 0
  )
}
