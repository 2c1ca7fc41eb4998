// @ts-check
/**
 * Tells a cache to reload after the gaps that `missed` cannot report: those of a writer that this
 * node has never met, or that has died across a partition.
 *
 * A new instance cannot know what it has missed, so `gapEnds` emits once for each running instance
 * within its first second. It remembers one number for each process that has ever sent it a
 * heartbeat.
 */
import { defineTopic, listen, publish } from 'rx-cluster'
import { filter, interval, map, startWith } from 'rxjs'
import { z } from 'zod'

const Heartbeats = defineTopic({ name: 'numbered-heartbeats', value: z.number() })

/**
 * Publishes numbered heartbeats, and emits when a process's heartbeats resume after a gap. Call it
 * on every instance, before the instance publishes anything else.
 *
 * @param {import('rx-cluster').ClusterNode} node
 */
export function gapEnds(node) {
  const numbers = interval(1_000).pipe(
    startWith(0),
    map((_, index) => index),
  )
  numbers.pipe(publish(node, Heartbeats, 'beat')).subscribe()

  const nextNumbers = new Map()
  // A short gap may skip no number, so the first heartbeat after a loss ends a gap too.
  const lostPids = new Set()
  return listen(node, Heartbeats, 'beat', { missed: ({ pid }) => lostPids.add(pid) }).pipe(
    filter(({ pid, incarnation, msg }) => {
      const next = nextNumbers.get(incarnation) ?? 0
      // Keep the highest number, in case a process calls gapEnds twice.
      nextNumbers.set(incarnation, Math.max(next, msg + 1))
      return lostPids.delete(pid) || msg > next
    }),
  )
}
