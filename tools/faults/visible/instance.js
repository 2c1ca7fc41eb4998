/** A process of `visible` that joins with `joinCluster`, serves requests and wants one job. */
import { setServers } from 'node:dns'
import { NEVER, merge } from 'rxjs'
import { serveDashboard } from '../../../dist/dashboard.js'
import * as rx from '../../../dist/index.js'
import { serveCommands, settings } from '../../harness/child-commands.js'

/** @type {(value: unknown) => value is number} */
const isNumber = (value) => typeof value === 'number'
const Price = rx.defineRequest({ name: 'price-with-discount', request: isNumber, reply: isNumber })

const Notes = rx.defineTopic({ name: 'notes', value: (value) => typeof value === 'string' })

const { nameServer, ...options } = settings
if (nameServer) setServers([nameServer])
const node = await rx.joinCluster(options)
merge(
  serveDashboard(node),
  rx.handle(node, Price, async ({ msg }) => msg, { offer: true }),
  rx.onOneNode(node, 'report', () => NEVER),
  rx.listen(node, Notes, 'all'),
  node.deadLetters,
).subscribe()

serveCommands({
  problems: () => rx.health(node).problems?.map(({ text }) => text) ?? [],
  publishLarge: () => void rx.publishOne(node, Notes, 'all', 'x'.repeat(3_000)),
  metrics: () => rx.metricsText(node),
  isReady: () => rx.health(node, { min: 0 }).ready,
  report: () => rx.health(node),
})
