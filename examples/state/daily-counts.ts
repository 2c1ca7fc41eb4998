/**
 * Approximate counts per day. Each process counts in a subject that no other process writes, and a
 * reader adds these shares up.
 *
 * A repeated request counts twice. Each name takes a subject per process and day, and those of
 * three days must fit into the topic.
 */
import { type ClusterNode, defineTopic, publishOne, retainedMap, subjectToken } from 'rx-cluster'
import { map } from 'rxjs'
import { z } from 'zod'

const Counts = defineTopic({
  name: 'counts',
  value: z.number(),
  retain: 1,
  retainMs: 2 * 86_400_000,
})
const today = () => new Date().toISOString().slice(0, 10)

/** Call it once on every instance, which is ready after `shares.whenComplete()`. */
export function dailyCounts(node: ClusterNode) {
  const shares = retainedMap(node, Counts)
  shares.subscribe()

  function add(name: string, amount = 1): void {
    // Not the pid, which a later process may get.
    const subject = `${today()}.${subjectToken(name)}.${subjectToken(node.incarnation)}`
    publishOne(node, Counts, subject, (shares.values.get(subject) ?? 0) + amount)
  }

  function total(name: string, day = today()) {
    return retainedMap(node, Counts, `${day}.${subjectToken(name)}.*`).pipe(
      map(({ values }) => [...values.values()].reduce((sum, share) => sum + share, 0)),
    )
  }
  return { shares, add, total }
}
