/** More seeds: `npm run -s bench -- explore --scenario flow --seeds 2000`, `handlers`, `retained`, `retained-map` or `retained-instances`. */
// @module-tag simulation
import { expect, it } from 'vitest'
import { type Scenario, explore } from '../../../src/testing.ts'
import { flowScenario } from '../../scenarios/flow/flow-scenario.ts'
import { handlersScenario } from '../../scenarios/flow/handlers-scenario.ts'
import { retainedInstancesScenario } from '../../scenarios/flow/retained-instances.ts'
import { retainedMapScenario, retainedScenario } from '../../scenarios/flow/retained-scenario.ts'
import { withBus } from './simulated-bus.ts'

it('streams, services, topics and presence hold under faults, beside a store', async () => {
  const found = await explore({ scenario: flowScenario, seeds: 15, shrink: false, progress: false, throwOnFailure: false })
  expect([found.failure?.violation, found.seeds]).toEqual([undefined, 15])
})

it('they hold on a bus with a roster', async () => {
  withBus({ hasRoster: true })
  const seeds = Number(process.env['SEEDS'] ?? 4)
  const found = await explore({ scenario: flowScenario, seeds, shrink: false, progress: false, throwOnFailure: false })
  expect([found.failure?.violation, found.seeds]).toEqual([undefined, seeds])
})

it('they hold with lazy sessions and the directory on a bus', async () => {
  withBus()
  const seeds = Number(process.env['SEEDS'] ?? 8)
  const limits = { ...flowScenario.limits, connect: 'lazy', idleMs: 400 } as const
  const found = await explore({
    throwOnFailure: false,
    scenario: { ...flowScenario, limits },
    seeds,
    shrink: false,
    progress: false,
  })
  expect([found.failure?.violation, found.seeds]).toEqual([undefined, seeds])
})

it('calls end, keep their limits and take turns with slow, failing and fatal handlers', async () => {
  const seeds = Number(process.env['SEEDS'] ?? 10)
  const found = await explore({ scenario: handlersScenario, seeds, shrink: false, progress: false, throwOnFailure: false })
  expect([found.failure?.violation, found.seeds]).toEqual([undefined, seeds])
})

/** Returns a scenario with the faults under which the seeds below have shown their bugs. */
function withRandomFaultsOnly(scenario: Scenario): Scenario {
  const { kinds, everyMs = 2_000, ...faults } = scenario.faults || {}
  // A single seed may draw no command.
  const strict = { allow: ['no commands', 'no output'] }
  return { ...scenario, strict, processFaults: false, faults: { ...faults, everyMs, kinds: kinds?.filter((kind) => kind !== 'power-off') } }
}

it.each([
  ['overloaded workers do 80% of their work where round trips take a fifth of a job', 632],
  ['two failing providers are ejected although streams last only a few round trips', 1887],
])('%s', async (_, firstSeed) => {
  const options = { seeds: 1, firstSeed, shrink: false, progress: false } as const
  expect((await explore({ scenario: withRandomFaultsOnly(handlersScenario), throwOnFailure: false, ...options })).failure?.violation).toBeUndefined()
})

it.each([
  ['all to all', {}, 10, retainedScenario],
  ['on a bus', { connect: 'lazy', idleMs: 400 }, 4, retainedScenario],
  ['with maps', {}, 4, retainedMapScenario],
  ['with maps on a bus', { connect: 'lazy', idleMs: 400 }, 2, retainedMapScenario],
  ['on a bus with a roster', {}, 2, retainedScenario],
  ['with maps on a bus with a roster', {}, 1, retainedMapScenario],
  ['with maps on instances whose pids change', {}, 3, retainedInstancesScenario],
] as const)('retained topics converge under faults and deploys, %s', async (kind, more, count, base) => {
  if (kind.includes('on a bus')) withBus({ hasRoster: kind.endsWith('roster') })
  const seeds = Number(process.env['SEEDS'] ?? count)
  const scenario = { ...base, limits: { ...base.limits, ...more } }
  const found = await explore({ scenario, seeds, shrink: false, progress: false, throwOnFailure: false })
  expect([found.failure?.violation, found.seeds]).toEqual([undefined, seeds])
})

it.each([184, 456, 821, 1176])('they converge when a publisher is replaced while its messages are held, seed %i', async (firstSeed) => {
  const found = await explore({ scenario: withRandomFaultsOnly(retainedScenario), seeds: 1, firstSeed, shrink: false, progress: false, throwOnFailure: false })
  expect(found.failure?.violation).toBeUndefined()
})
