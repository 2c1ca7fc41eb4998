/** Simulates a plan of `program-plans.js`, and records what each of its calls emits. */
import { simulateAsync } from 'rx-cluster/testing'
import { Subscription, defer } from 'rxjs'
import { calmOptions } from '../applications/calm-operate.js'
import { observeWarnings } from '../applications/simulator-internals.js'
import { mixedCalls } from './mixed-program.js'
import { storeCalls } from './store-program.js'

const PROGRAMS = { mixed: mixedCalls, store: storeCalls }
/** The time after the last step or fault. It exceeds the default timeouts and the longest hold. */
const REST_MS = 15_000

/** Starts the program of one process, which makes the calls of its steps that are yet to come. */
function startProgram(plan, node, world, observe) {
  function record(kind, results, source = `node ${node.pid}`) {
    const note = (value) => observe(kind, source, value, [world.nowMs])
    results.subscribe({
      next: note,
      error(error) {
        // Every error of the library has a code. Any other is a crash, which fails the simulation.
        if (error.code === undefined) throw error
        note({ error: error.code, message: error.message })
      },
      complete: () => note('completed'),
    })
  }
  record('dead letter', node.deadLetters)
  const calls = PROGRAMS[plan.program](node, {
    shared: world.shared,
    record: (kind, results) => record(kind, results, `node ${node.pid} from ${world.nowMs} ms`),
  })
  for (const [id, step] of plan.steps.entries()) {
    if (step.pid !== node.pid || step.atMs < world.nowMs) continue
    const results = defer(() => calls[step.kind]({ ...step, id }))
    const source = `node ${node.pid} from ${step.atMs} ms`
    setTimeout(() => record(step.kind, results, source), step.atMs - world.nowMs)
  }
}

/**
 * Simulates a plan, and returns its simulated bus, if it has one.
 *
 * @param observe takes each result, as described in `observe-plan.js`
 * @param onStart is called with the simulated world, before any time has passed
 */
export async function runProgram(plan, observe, { onStart }) {
  const history = {}
  const lifetime = new Subscription()
  const options = {
    ...(await calmOptions(plan, history, lifetime)),
    // The nodes of `createNode` know all of their peers, on the mesh too.
    peersOf: undefined,
    seed: plan.seed,
    conditions: { delay: { kind: 'fixed', ms: plan.delayMs } },
    protocol: (node) => startProgram(plan, node, history.world, observe),
  }
  const lastMs = Math.max(...[...plan.steps, ...plan.faults].map(({ atMs }) => atMs))
  try {
    await simulateAsync(options, async (world) => {
      history.world = world
      observeWarnings(world, (text) => observe('warning', 'any node', text, [world.nowMs]))
      onStart(world)
      for (const { atMs, fault } of plan.faults) world.at(atMs, () => world.inject(fault))
      await world.sleep(lastMs + REST_MS)
    })
  } finally {
    lifetime.unsubscribe()
  }
  return history.server
}
