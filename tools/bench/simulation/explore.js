/** Explores a scenario of the tests under many seeds, on all cores. */
import { compile, compiled } from './compiled.js'
import { loadTesting } from '../runner/adapters.js'
import { cpus } from 'node:os'

const SCENARIOS = {
  election: 'test/scenarios/planted/five-nodes.ts',
  replicas: 'test/scenarios/store-scenario.ts#storeScenario',
  members: 'test/scenarios/store-scenario.ts#membersScenario',
  store: 'test/scenarios/whole-store-scenario.ts#wholeStoreScenario',
  'slow-store': 'test/scenarios/slow-store-scenario.ts#slowStoreScenario',
  mistakes: 'test/scenarios/store-scenario.ts#mistakesScenario',
  copies: 'test/scenarios/store-scenario.ts#copiesScenario',
  leases: 'test/scenarios/store-scenario.ts#leasesScenario',
  flow: 'test/scenarios/flow/flow-scenario.ts#flowScenario',
  handlers: 'test/scenarios/flow/handlers-scenario.ts#handlersScenario',
  retained: 'test/scenarios/flow/retained-scenario.ts#retainedScenario',
  'retained-map': 'test/scenarios/flow/retained-scenario.ts#retainedMapScenario',
  'retained-instances': 'test/scenarios/flow/retained-instances.ts#retainedInstancesScenario',
  'async-calls': 'test/scenarios/async/calls.ts#callsScenario',
  'async-locks': 'test/scenarios/async/locks.ts#locksScenario',
  'async-sale': 'test/scenarios/async/sale.ts#saleScenario',
  'async-one-node': 'test/scenarios/async/one-node.ts#oneNodeScenario',
  'async-nest': 'test/scenarios/async/nest.ts#nestScenario',
  shop: 'test/scenarios/planted/shop.ts#correctShop',
  prices: 'test/scenarios/planted/prices.ts#correctPrices',
  delivery: 'test/scenarios/delivery/delivery-scenario.ts#deliveryScenario',
}
/** The examples import the built package, and so does the `explore` that runs them. */
const EXAMPLES = 'test/scenarios/consensus/examples.ts'
SCENARIOS.paxos = `${EXAMPLES}#paxosScenario`
SCENARIOS.commit = `${EXAMPLES}#commitScenario`
SCENARIOS.raft = `${EXAMPLES}#raftScenario`
SCENARIOS['multi-paxos'] = `${EXAMPLES}#multiPaxosScenario`
SCENARIOS.votes = `${EXAMPLES}#electionScenario`
const NAMES = Object.keys(SCENARIOS).join(', ')

export const about =
  'a consensus protocol, a replicated log, or the delivery of envelopes, under faults'

/** Compiles the sources once more, and takes a minute. */
export const onlyByName = true

export const options = {
  scenario: { default: '', about: `one of ${NAMES} (default election)` },
  seeds: { default: 1_000, about: 'how many seeds' },
  first: { default: 1, about: 'the first seed' },
  cores: { default: cpus().length, about: 'on how many cores' },
}

export async function run({ scenario, seeds, first, cores }, log) {
  const name = scenario || 'election'
  const [file, exported = 'default'] = (SCENARIOS[name] ?? '').split('#')
  if (file === '') throw new Error(`--scenario ${name}: not one of ${NAMES}`)
  compile()
  // Of the same copy of the library as the scenario.
  const { explore } = await (file === EXAMPLES ? loadTesting() : import(compiled('src/testing.ts')))
  const url = new URL(`#${exported}`, compiled(file))
  const options = { scenario: url, seeds, firstSeed: first, cores, progress: log, throwOnFailure: false }
  const { failure, ...found } = await explore(options)
  if (failure !== undefined) {
    log(`${failure}`)
    process.exitCode = 1
  }
  return {
    name: 'explore',
    scenario: name,
    seeds: found.seeds,
    cores,
    seconds: Math.round(found.seconds * 10) / 10,
    eventsPerSeed: Math.round(found.events / found.seeds),
    minEvents: found.minEvents,
    faultsPerSeed: Math.round((found.faults / found.seeds) * 10) / 10,
    minFaults: found.minFaults,
    eventsPerSecond: Math.round(found.events / found.seconds),
    coverage: found.coverage,
    failed: failure?.seed ?? null,
  }
}

export function lines(result) {
  const { scenario, seeds, cores, seconds, coverage, failed } = result
  const goal = (text) => (scenario === 'election' ? ` (goal: ${text})` : '')
  const rate = result.eventsPerSecond.toLocaleString('en-US')
  const { eventsPerSeed, minEvents, faultsPerSeed, minFaults } = result
  // The faults of `delivery` are commands of its schedule.
  const faults =
    scenario === 'delivery' ? '' : `, and ${faultsPerSeed} faults, at least ${minFaults}`
  return [
    `  ${scenario}: ${seeds} seeds on ${cores} cores in ${seconds} s${goal('1,000 in 90')}, ${rate} trace events/s`,
    `  a seed has ${eventsPerSeed} trace events, at least ${minEvents}${goal('5,000')}${faults}${goal('5')}`,
    `  ${coverage.contention} seeds had contention, and ${coverage.restart} a restart`,
    `  ${failed === null ? 'every check held under every seed' : `seed ${failed} fails`}`,
  ]
}
