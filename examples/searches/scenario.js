/**
 * A scenario for `explore`, which checks that all nodes decide the same value.
 */
import * as rx from 'rxjs'
import { vote } from './vote.js'

export const agreement = (trace) =>
  trace.pipe(
    rx.mergeMap(({ type, value }) => (type === 'output' ? [value] : [])),
    rx.distinct(),
    rx.pairwise(),
    rx.map((values) => `decided ${values.join(' and ')}`),
  )

export default {
  peers: 4,
  untilMs: 2_000,
  faults: { everyMs: 200 },
  envelopeFaults: true,
  commands: (random) =>
    ['tea', 'coffee', 'milk'].map((name, i) => ({ atMs: random() * 1_000, pid: i + 1, name })),
  protocol: (node, local, commands) => vote(node, local, commands, { me: node.pid, quorum: 3 }),
  checks: (world) => world.check('agreement', agreement),
}
