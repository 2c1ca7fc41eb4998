/** A small scenario that fails. */
import type { Scenario } from '../../../src/testing/explore/scenario.ts'
import { filter, map } from 'rxjs'
import { outputs } from '../../scenarios/planted/outputs.ts'

/** Node 1 sends the value of each command to node 2, which outputs it. */
export const RELAY: Scenario = {
  peers: 2,
  untilMs: 1_000,
  recoveryMs: 200,
  faults: { everyMs: 200, durationMs: 100 },
  commands: (random) =>
    [1, 2, 3, 4].map((value) => ({
      atMs: Math.floor(random() * 800),
      pid: 1,
      name: 'send',
      args: { value },
    })),
  protocol: (node, _, commands) => {
    commands.subscribe(({ args }) => node.outbox.next({ pid: 2, msg: args }))
    return node.inbox.pipe(map(({ msg }) => msg))
  },
  checks: (world) =>
    world.check('3 is never output', (trace) =>
      trace.pipe(
        outputs<{ value: number }>(),
        filter(({ value }) => value.value === 3),
        map(({ pid }) => `node ${pid} outputs 3`),
      ),
    ),
}
