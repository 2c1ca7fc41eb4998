/**
 * A job by the clock, without a store. It takes its schedule from Croner, and keeps the time of the
 * last run in a retained topic. If a run falls between two owners, the next owner makes up for it.
 * Call it on every instance, as in `onSchedule(node, 'report', new Cron('0 6 * * *', { timezone:
 * 'Europe/Paris' }), sendReport)`.
 *
 * A run that fails or is interrupted is repeated, so make `work` idempotent. If all instances stop
 * at once, the time of the last run is lost.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Cron } from 'croner'
import { type ClusterNode, defineTopic, onOneNode, publishOne, retainedMap } from 'rx-cluster'
import { merge, retry, tap } from 'rxjs'

const isNumber = (value: unknown): value is number => typeof value === 'number'
const LastRun = defineTopic({ name: 'last-run', value: isNumber, retain: 1 })

export function onSchedule(node: ClusterNode, name: string, cron: Cron, work: () => Promise<void>) {
  // Every instance subscribes, so the time outlives the one that published it.
  const runs = retainedMap(node, LastRun, name)
  const job = onOneNode(node, name, async ({ signal }) => {
    let startMs = Date.now()
    // An instance that has not answered may know of a later run.
    await runs.whenComplete({ signal })
    while (!signal.aborted) {
      const knowsAll = runs.complete && runs.unreached.length === 0 && !runs.rejected.has(name)
      // The clock may have been set back.
      startMs = Math.min(startMs, Date.now())
      // A time from a clock that runs ahead would put off all runs.
      if ((runs.values.get(name) ?? 0) > Date.now() + 60_000) {
        console.warn(`the last run of ${name} lies in the future: check the clocks`)
        publishOne(node, LastRun, name, Date.now() - 60_000)
      }
      // The first owner notes its start, so that its successors know when a run is due.
      if (knowsAll && !runs.values.has(name)) publishOne(node, LastRun, name, startMs)
      // While the last run is unknown, the schedule counts from this job's start.
      const last = new Date(runs.values.get(name) ?? startMs)
      const waitMs = (cron.nextRun(last)?.getTime() ?? Infinity) - Date.now()
      if (waitMs > 0) await sleep(Math.min(waitMs, 60_000), undefined, { signal })
      else await work().then(() => publishOne(node, LastRun, name, Date.now()))
    }
  }).pipe(tap({ error: console.error }), retry({ delay: 5_000 }))
  return merge(runs, job).subscribe()
}
