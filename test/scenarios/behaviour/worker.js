/**
 * The child process of `check:behaviour`, which runs in the scratch copy of one checkout. It answers
 * each message `{ scenario, seed, withFrames }` with the plan and its observations or its failure.
 */
import { Logger } from '@nestjs/common'
import { importFor } from '../applications/import-for.js'
import { DRAWS } from '../applications/plan.js'
import { drawMixedPlan, drawStorePlan } from './program-plans.js'

/** Returns a short run that uses each adapter: the bus, the roster and a process with slow work. */
function drawProbePlan(seed) {
  const steps = [{ afterMs: 100, kinds: ['created'], count: 1 }]
  return {
    seed,
    network: 'members',
    kinds: ['created'],
    nodes: [1, 2].map((pid) => ({ pid, startMs: pid, isServer: true, workMs: 1, steps })),
    slowLinks: [],
  }
}

const PLANS = { ...DRAWS, store: drawStorePlan, mixed: drawMixedPlan, probe: drawProbePlan }

async function run({ scenario, seed, withFrames }) {
  const plan = PLANS[scenario](seed)
  try {
    const { observePlan } = await importFor(plan, new URL('observe-plan.js', import.meta.url))
    return { plan, observations: await observePlan(plan, { withFrames }) }
  } catch (error) {
    return { plan, observations: [], failure: error.message }
  }
}

// NestJS logs each failed event, which is among the observations already.
Logger.overrideLogger(false)
process.on('message', async (request) => process.send(await run(request)))
process.on('disconnect', () => process.exit())
