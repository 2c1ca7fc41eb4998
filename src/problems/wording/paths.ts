/** The problem texts for failed topic and service connections, and for failed lookups. */
import { type NodesText, capitalized } from '../format.ts'
import type { Diagnosis, Wording } from '../problem.ts'
import type { PathDetail } from '../rules/paths.ts'

export function wordPath({ pids, detail }: Diagnosis<PathDetail>, nodes: NodesText): Wording {
  if (detail.cause === 'look-up') {
    const { name, reason, advice } = detail.failure
    const effect = detail.isAlone
      ? 'An instance without peers runs every job itself.'
      : 'New instances may not find the cluster.'
    const text = `${capitalized(nodes(...pids))} cannot look up the members at “${name}” (${reason}). ${effect}`
    return { text, next: `${capitalized(advice)}.`, mark: 'look-up fails' }
  }
  if (detail.cause === 'release') {
    const text = `${capitalized(nodes(...pids))} runs an older release. Services, topics and presence on NATS do not work with it, so jobs may run twice.`
    const next = 'Stop all nodes of one release before you start those of the other.'
    return { text, next, mark: 'older release' }
  }
  const { isStalled, reason } = detail.path
  const ends = `${nodes(...pids.slice(0, 1))} and ${nodes(...pids.slice(1))}`
  const text = `The connection for topics, services and jobs between ${ends} has failed${reason ? ` (${reason})` : ''}, although the main link is up.`
  const next = isStalled
    ? 'Small packets pass, so check the MTU of the network between them. Meanwhile jobs may run twice.'
    : 'Check the firewall, and their limits on connections and file descriptors. Meanwhile jobs may run twice.'
  return { text, next, mark: 'path down' }
}
