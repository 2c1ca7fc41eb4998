/**
 * A job by the clock that starts at most once for each due time, because it claims each run in the
 * store. If runs were missed while all instances were down, it catches up once.
 *
 * A claimed run is not repeated, even if it fails or its process ends. `work` must stop when its
 * `signal` aborts, which it does after `limitMs` and at shutdown. Keep `limitMs` below the period,
 * or a run can overlap the next. A clock that is far ahead suspends the schedule, with a warning. A
 * restore of an older backup can repeat one run.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cron } from 'croner'
import type { Store } from 'rx-cluster/raft'
import { race, retry, takeUntil, tap, throwError, timer } from 'rxjs'

type Work = (run: { signal: AbortSignal }) => Promise<void>

export function onScheduleOnce(
  store: Store,
  name: string,
  cron: Cron,
  work: Work,
  limitMs = 3_600_000,
) {
  const key = `last-run/${name}`
  let isClosing = false
  store.closing.subscribe(() => {
    isClosing = true
  })

  // A run has a signal of its own. It goes on if the lock is lost, since no other instance will repeat it.
  async function run() {
    const stop = new AbortController()
    const limit = race(timer(limitMs), store.closing).subscribe(() => stop.abort())
    await work({ signal: stop.signal }).finally(() => limit.unsubscribe())
  }

  const job = store.singleton(name, async ({ signal }) => {
    for (;;) {
      const last = await store.get(key)
      signal.throwIfAborted()
      const lastRun = last?.value as Date | undefined
      if (lastRun && lastRun.getTime() > Date.now() + 60_000)
        console.warn(`${key} lies in the future: fix the clocks, and delete that key`)
      const waitMs = lastRun ? (cron.nextRun(lastRun)?.getTime() ?? Infinity) - Date.now() : 0
      if (waitMs > 0) {
        await sleep(Math.min(waitMs, 60_000), undefined, { signal })
        continue
      }
      const claim = await store.cas(key, { ifRevision: last?.revision ?? 0 }, new Date())
      // The very first claim only notes when the schedule began.
      if (!claim.isDone || !lastRun) continue
      // If a shutdown began during the claim, undo the claim, so that another instance takes this run.
      if (isClosing) return store.cas(key, { ifRevision: claim.revision }, lastRun)
      await run()
    }
  })
  const delay = (error: { code?: string }) =>
    error.code === 'GROUP_REPLACED' ? throwError(() => error) : timer(5_000)
  return job
    .pipe(tap({ error: console.error }), retry({ delay }), takeUntil(store.closing))
    .subscribe()
}
