/**
 * Loads a history from several keepers (nodes that retain the topic), while transferring only about
 * one copy of it.
 *
 * A node with an empty history would get everything from each keeper. So it asks them all for a
 * count, fetches from the one with the most entries, and then queries the others with the resulting
 * checksums. An arbitrary keeper would be a poor first choice: it may be new too, or retain only a
 * few subjects.
 */
import { EMPTY, type Observable, type SchedulerLike, TimeoutError, catchError } from 'rxjs'
import { concat, concatMap, delay, filter, from, map, merge, mergeMap } from 'rxjs'
import { of, shareReplay, take, takeUntil, tap, toArray } from 'rxjs'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Exchange } from './exchange.ts'
import type { Fetched } from './fetch.ts'

/**
 * How long the initial fetch waits for one unresponsive peer before it moves on to others. It is
 * far longer than a round trip between regions.
 */
const SILENT_KEEPER_TIMEOUT_MS = 1_000

/** The result of fetching from one peer: the first value of its answer, or the error. */
export type Outcome = { readonly pid: Pid } & (
  { readonly head: Fetched } | { readonly error: unknown }
)

/** Fetches all entries that differ from one peer, and emits the outcome. */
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
 * Fetches from all of `pids`, starting with the peer that has the most entries, and emits one
 * outcome for each.
 * @param renew returns a new `Exchange`, whose checksums include what has been fetched so far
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
    // Try the two peers with the most entries, and do not apply the short timeout to the last one.
    // Otherwise a slow link would time out twice, and then fetch a full copy from every peer.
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
 * Returns whether a peer timed out before sending anything. Such a peer is retried together with
 * the remaining ones.
 */
function isTooSlow(outcome: Outcome): boolean {
  return (
    'error' in outcome && outcome.error instanceof TimeoutError && outcome.error.info?.seen === 0
  )
}
