// @ts-check
import { defineTopic, listen, publish } from 'rx-cluster'
import { filter, interval, map, noop, startWith } from 'rxjs'

const Heartbeats = defineTopic({ name: 'numbered-heartbeats', value: Number.isInteger })

/**
 * Publishes numbered heartbeats until the node closes, and emits when another process's numbers skip.
 * Call it on every instance, before that publishes anything else.
 *
 * @param {import('rx-cluster').ClusterNode} node
 */
export function gapEnds(node) {
  const numbers = interval(1_000).pipe(
    startWith(0),
    map((_, index) => index),
  )
  numbers.pipe(publish(node, Heartbeats, 'beat')).subscribe()

  /** The next number of each process. @type {Map<string, number>} */
  const expected = new Map()
  return listen(node, Heartbeats, 'beat', { missed: noop }).pipe(
    filter(({ incarnation, msg }) => {
      const next = expected.get(incarnation) ?? 0
      expected.set(incarnation, Math.max(next, msg + 1))
      return msg > next
    }),
  )
}
