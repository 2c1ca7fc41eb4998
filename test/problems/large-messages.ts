/** Instances that publish large messages, and what they say of their paths. */
import { serveDashboard } from '../../src/dashboard.ts'
import { type ClusterNode, defineTopic, health, listen, metricsText, publishOne } from '../../src/index.ts'
import type { Deployment, Replica } from '../discovery/joining/deployment.ts'

const Events = defineTopic({ name: 'events', value: (value: unknown): value is string => typeof value === 'string' })
export const problemsOf = ({ process, node }: Replica) => process.runAs(() => health(node, { min: 0 }).problems ?? [])
export const pathsOf = (replica: Replica) => problemsOf(replica).filter(({ type }) => type === 'path-down')
export const gaugeOf = ({ node }: Replica) => Number(/^rx_cluster_paths_down\S+ (\d+)$/m.exec(metricsText(node))?.[1] ?? 0)

export function main(node: ClusterNode): void {
  serveDashboard(node).subscribe()
  listen(node, Events, 'posted').subscribe()
  node.deadLetters.subscribe()
}

/** Runs for a second, in which each of these publishes a large message. */
export function publishLarge({ world }: Deployment, ...replicas: Replica[]): void {
  for (const { process, node } of replicas) process.runAs(() => publishOne(node, Events, 'posted', 'x'.repeat(3_000)))
  world.run(1_000)
}
