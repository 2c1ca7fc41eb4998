/** Planted bugs: whether `explore` finds them, and how far it shrinks the failures. */
import { compile, compiled } from './compiled.js'
import { loadTesting } from '../runner/adapters.js'
import { median } from '../runner/contest.js'
import { plantedCopy } from './planted-copy.js'
import { firstOfBug, withDefaultOptions, withinCpuSeconds } from './planted-search.js'

export const about =
  'bugs planted in protocols, async services, replicated logs and their storage: the seed that finds each with its own and with default options, and the events left after shrinking'

/** Compiles the sources once for each bug, and takes many minutes. */
export const onlyByName = true

export const options = {
  seeds: { default: 2_500, about: 'seeds within which each must be found' },
  runs: {
    min: 0,
    default: 2_000,
    about: 'runs that shrinking a failure may take; a tenth for replicas. With 0, nothing is shrunk',
  },
  searches: {
    min: 0,
    default: 5,
    about: 'searches for each bug of an example or a service, of which the median counts. With 0, only default options are tried',
  },
  cpuSeconds: { default: 3, about: 'CPU time of the search with default options' },
  only: {
    default: '',
    about: 'runs only the bugs whose line below contains this text, such as "raft: "',
  },
}

const REPLICA_BUGS = 'test/raft/replication/planted-bugs.ts'

/** The scenarios in which bugs of the library are looked for. */
const SCENARIOS = [
  ['replica', 'test/scenarios/store-scenario.ts#storeScenario', `${REPLICA_BUGS}#PLANTED_BUGS`],
  [
    'store',
    'test/scenarios/whole-store-scenario.ts#wholeStoreScenario',
    `${REPLICA_BUGS}#STORE_BUGS`,
  ],
  [
    'delivery',
    'test/scenarios/delivery/delivery-scenario.ts#deliveryScenario',
    'test/scenarios/delivery/planted-bugs.ts#DELIVERY_BUGS',
  ],
  [
    'flow',
    'test/scenarios/flow/flow-scenario.ts#flowScenario',
    'test/scenarios/flow/planted-bugs.ts#FLOW_BUGS',
  ],
  [
    'handlers',
    'test/scenarios/flow/handlers-scenario.ts#handlersScenario',
    'test/scenarios/flow/planted-bugs.ts#HANDLER_BUGS',
  ],
]

export async function run({ seeds, runs, searches, cpuSeconds, only }, log) {
  compile()
  const bugs = []
  const groups = [bugsOfProtocols, bugsOfProcesses, bugsOfPapers, bugsOfExamples, bugsOfServices, bugsOfLibrary, bugsOfLogs]
  const all = (await Promise.all(groups.map((group) => group()))).flat()
  for (const { protocol, bug, find, findByDefault } of all) {
    if (!`${protocol}: ${bug}`.includes(only)) continue
    if (searches === 0 && findByDefault === undefined) continue
    const startMs = performance.now()
    const skippedSeeds = []
    const skipped = (seed) => skippedSeeds.push(seed)
    const found = searches === 0 ? undefined : await find({ seeds, skipped }, runs, searches)
    const seconds = Math.round((performance.now() - startMs) / 10) / 100
    const { text = `not found in ${seeds} seeds`, ...figures } = found ?? {}
    // Undefined for the bugs that need no nodes, which have no options.
    const defaultSeed = await findByDefault?.({ seeds, skipped }, cpuSeconds)
    bugs.push({ protocol, bug, seed: null, defaultSeed, seconds, skippedSeeds, ...figures })
    log(`${protocol}, ${bug}: ${searches === 0 ? (defaultSeed ?? 'not found') : text}`)
  }
  const caught = bugs.filter(({ seed }) => seed !== null)
  const medianOf = (size) =>
    median(caught.flatMap((bug) => (bug[size] === undefined ? [] : [bug[size].events])))
  return {
    name: 'planted',
    seeds,
    bugs,
    planted: bugs.length,
    found: caught.length,
    cpuSeconds,
    triedByDefault: bugs.filter(({ defaultSeed }) => defaultSeed !== undefined).length,
    foundByDefault: bugs.filter(({ defaultSeed }) => typeof defaultSeed === 'number').length,
    bugOnly: caught.filter((bug) => bug.bugOnly).length,
    medianEvents: medianOf('after'),
    medianWhole: medianOf('whole'),
  }
}

/** Small protocols of the tests, which have a switch for each of their bugs. */
async function bugsOfProtocols() {
  const testing = await loadTesting()
  const { explore } = testing
  const { BUGS, PROTOCOL_NAMES, plantedScenario } = await import(
    compiled('test/scenarios/planted/planted.ts')
  )
  return PROTOCOL_NAMES.flatMap((protocol) =>
    BUGS[protocol].map((bug) => ({
      protocol,
      bug,
      find: (search, runs) =>
        firstOfBug(search, async (range) =>
          exploreFor(await passesIn(plantedScenario(protocol)), {
            explore,
            scenario: plantedScenario(protocol, bug),
            ...range,
            shrink: { runs },
          }),
        ),
      findByDefault: (...budget) => findByDefault(testing, plantedScenario(protocol, bug), plantedScenario(protocol), ...budget),
    })),
  )
}

/** Returns both searches for a bug: with the scenario's own options, and with default ones. */
function searchesFor(testing, scenario, correct) {
  return {
    find: (...budget) => findByMedian(testing, scenario, correct, ...budget),
    findByDefault: (...budget) => findByDefault(testing, scenario, correct, ...budget),
  }
}

/** Returns a function that says whether the plan of a failure passes the checks of the correct scenario. */
function replaysIn({ renderPlan, replayAsync }, correct) {
  return ({ plan }) =>
    replayAsync(renderPlan(plan), correct).then(
      () => true,
      // Without a violation, the replay only objects that a command was lost or the like.
      (error) => error.code === 'CHECK_FAILED' && error.message.includes('may no longer test its bug'),
    )
}

/** Returns the first seed that fails with default options, or null if the CPU time is up first. */
async function findByDefault(testing, wrong, correct, search, cpuSeconds, passes = replaysIn(testing, correct)) {
  const options = { explore: testing.explore, scenario: withDefaultOptions(wrong), shrink: { runs: 0 } }
  const found = await withinCpuSeconds(cpuSeconds, (signal) =>
    firstOfBug(search, (range) =>
      exploreFor(passes, { ...options, ...range, signal }).catch((error) => foundByError(error, passes)),
    ),
  )
  return found?.seed ?? null
}

/** `seed` is the median number of seeds that the searches need. */
async function findByMedian(testing, scenario, correct, search, runs, searches) {
  const { explore } = testing
  const passes = replaysIn(testing, correct)
  const firstSeeds = Array.from({ length: searches }, (_, index) => 1 + 10_000 * index)
  const needed = []
  for (const firstSeed of firstSeeds) {
    const result = await firstOfBug({ ...search, firstSeed }, (range) =>
      exploreFor(passes, { explore, scenario, ...range, shrink: { runs: 0 } }),
    )
    needed.push(result === undefined ? Infinity : result.seed - firstSeed + 1)
  }
  const middle = needed.toSorted((a, b) => a - b)[searches >> 1]
  if (middle === Infinity) return undefined
  const firstSeed = firstSeeds[needed.indexOf(middle)] + middle - 1
  const found = await exploreFor(passes, { explore, scenario, firstSeed, seeds: 1, shrink: { runs } })
  const lines = found.text.trimEnd().split('\n').length
  const text = `after ${needed.join(', ')} seeds, in ${lines} lines\n${found.text}`
  return { ...found, seed: middle, needed, lines, text }
}

/** Textbook protocols that expect too much of real processes. */
async function bugsOfProcesses() {
  const testing = await import(compiled('src/testing.ts'))
  const { PROCESS_BUGS } = await import(compiled('test/scenarios/planted/processes.ts'))
  return Object.entries(PROCESS_BUGS).map(([bug, { wrong, correct }]) => ({
    protocol: 'processes',
    bug,
    ...searchesFor(testing, wrong, correct),
  }))
}

/** Protocols as they were published, whose errors were found later. */
async function bugsOfPapers() {
  const testing = await import(compiled('src/testing.ts'))
  const { PUBLISHED_ERRORS } = await import(compiled('test/scenarios/published/published.ts'))
  return Object.entries(PUBLISHED_ERRORS).map(([bug, scenarioOf]) => ({
    protocol: 'published',
    bug,
    ...searchesFor(testing, scenarioOf('published'), scenarioOf('corrected')),
  }))
}

/** The consensus examples. */
async function bugsOfExamples() {
  const testing = await loadTesting()
  const { CONSENSUS_BUGS, consensusScenario } = await import(
    compiled('test/scenarios/consensus/planted-bugs.ts')
  )
  const bugs = []
  for (const [example, edits] of Object.entries(CONSENSUS_BUGS)) {
    const correct = await consensusScenario(example)
    for (const bug of Object.keys(edits))
      bugs.push({ protocol: `example ${example}`, bug, ...searchesFor(testing, await consensusScenario(example, bug), correct) })
  }
  return bugs
}

/** Async services with fakes, which must come from the same copy of the library as `explore`. */
async function bugsOfServices() {
  const testing = await import(compiled('src/testing.ts'))
  const { SERVICES } = await import(compiled('test/scenarios/planted/services.ts'))
  return Object.entries(SERVICES).flatMap(([service, { bugs, scenarioOf }]) =>
    bugs.map((bug) => ({
      protocol: `service ${service}`,
      bug,
      ...searchesFor(testing, scenarioOf(bug), scenarioOf()),
    })),
  )
}

/** Replicas and the session layer, whose bugs are edits of the sources. */
async function bugsOfLibrary() {
  const bugs = []
  for (const [protocol, scenarioPath, bugsPath] of SCENARIOS) {
    const [file, name] = scenarioPath.split('#')
    const [bugsFile, group] = bugsPath.split('#')
    const planted = await import(compiled(bugsFile))
    const { [name]: correct } = await import(compiled(file))
    const find = (edits) => async (search, runs) => {
      const { url, remove } = plantedCopy(edits, file)
      const { explore } = await import(url('src/testing.ts'))
      const scenario = new URL(`#${name}`, url(file))
      // A run takes 100 times as long as one of a small protocol.
      const shrink = { runs: Math.ceil(runs / 10), small: 20, seeds: 10 }
      const passes = await passesIn(correct)
      return firstOfBug(search, (range) =>
        exploreFor(passes, { explore, scenario, ...range, shrink }).catch((error) => foundByError(error, passes)),
      ).finally(remove)
    }
    const findInCopy = (edits) => (search, cpuSeconds) =>
      withCopy(edits, file, async (url) => {
        const { [name]: wrong } = await import(url(file))
        const testing = await import(url('src/testing.ts'))
        return findByDefault(testing, wrong, correct, search, cpuSeconds, await passesIn(correct))
      })
    for (const [bug, edits] of Object.entries(planted[group])) {
      bugs.push({ protocol, bug, find: find(edits), findByDefault: findInCopy(edits) })
    }
  }
  return bugs
}

/** A bug in the library may make a run throw before any check fails. Such a run is not shrunk. */
async function foundByError(error, passes) {
  const [, text, line] = /^(.*) \(with (seed .*)\)$/s.exec(error.message) ?? []
  if (error.code !== 'CHECK_FAILED' || line === undefined) throw error
  const plan = (await loadTesting()).parsePlan(line)
  return { seed: plan.seed, bugOnly: await passes({ plan }), text }
}

/** Returns a function that says whether the plan of a failure passes in a scenario without the bug. */
async function passesIn(correct) {
  const { planRun } = await import(compiled('src/testing/explore/run/run-plan.ts'))
  const { finishNow } = await import(compiled('src/testing/explore/shared/runs.ts'))
  return ({ plan }) => finishNow(planRun(correct, plan)).violation === undefined
}

/** @param passes returns whether the plan of a failure passes without the bug */
async function exploreFor(passes, { explore, shrink, ...options }) {
  const { failure, report } = await explore({ ...options, shrink: shrink.runs > 0 && shrink, progress: false, throwOnFailure: false })
  // A gap in the coverage of a search is not a failing seed.
  if (failure === undefined || report.text.includes('none violated a check')) return undefined
  return {
    seed: failure.seed,
    check: failure.violation.check,
    before: failure.found,
    after: failure.shrunk,
    whole: failure.whole,
    // The same plan must pass without the bug: then the bug was found, not a fault of the plan.
    bugOnly: await passes(failure),
    replay: failure.replay,
    text: `${shrink.runs > 0 ? failure : failure.violation.check}\n`,
  }
}

/**
 * The algorithm, the log on the disk and the leases of a store. They run without nodes: thousands of
 * seeds take seconds, and many of these bugs need that.
 */
async function bugsOfLogs() {
  const { randomRun, replayRun, shrinkRun } = await import(
    compiled('test/raft/consensus/raft/random-run.ts')
  )
  const { powerRun } = await import(compiled('test/raft/storage/power-run.ts'))
  const { logStorage } = await import(compiled('src/raft/storage/log-storage.ts'))
  const bugsOf = async (file) => Object.entries((await import(compiled(file))).PLANTED_BUGS)
  const correct = await coreFrom(compiled)
  const ofRaft = await bugsOf('test/raft/consensus/raft/planted-bugs.ts')
  const ofStorage = await bugsOf('test/raft/storage/planted-bugs.ts')
  const { leaseRun } = await import(compiled('test/raft/store/state/lease-run.ts'))
  const { StoreState } = await import(compiled('src/raft/store/state/store-state.ts'))
  const ofLeases = await bugsOf('test/raft/store/state/planted-bugs.ts')
  return [
    ...ofRaft.map(([bug, edits]) => ({
      protocol: 'raft',
      bug,
      find: (search, runs) =>
        withCopy(edits.map(inRaft), 'src/raft/consensus/raft/raft.ts', async (url) => {
          const core = await coreFrom(url)
          const found = await firstFailure(search, randomRun, core, correct)
          if (found === undefined) return undefined
          const { seed } = found
          const { all, left } = shrinkRun(core, seed, runs)
          const bugOnly = errorOf(() => replayRun(correct, seed, left)) === undefined
          const sizes = { before: { events: all.length }, after: { events: left.length } }
          return { seed, ...sizes, bugOnly, text: found.error.message }
        }),
    })),
    ...ofStorage.map(([bug, edits]) => ({
      protocol: 'storage',
      bug,
      find: (search) =>
        withCopy(edits, 'src/raft/storage/log-storage.ts', async (url) => {
          const copy = await import(url('src/raft/storage/log-storage.ts'))
          const found = await firstFailure(search, powerRun, copy.logStorage, logStorage)
          if (found === undefined) return undefined
          const { seed, error, bugOnly } = found
          // A run ends where it fails. The shortest one of some seeds is what there is to look at.
          const others = Array.from({ length: SHORT_SEEDS }, (_, index) => seed + index)
          const events = others.map(
            (one) => errorOf(() => powerRun(copy.logStorage, one))?.events ?? Infinity,
          )
          const after = { events: Math.min(...events) }
          return { seed, before: { events: error.events }, after, bugOnly, text: error.message }
        }),
    })),
    ...ofLeases.map(([bug, edits]) => ({
      protocol: 'leases',
      bug,
      find: (search) =>
        withCopy(edits, 'src/raft/store/state/store-state.ts', async (url) => {
          const copy = await import(url('src/raft/store/state/store-state.ts'))
          const runWith = (State, seed) => leaseRun(new State(), seed)
          const found = await firstFailure(search, runWith, copy.StoreState, StoreState)
          if (found === undefined) return undefined
          const { seed, error, bugOnly } = found
          return { seed, bugOnly, text: error.message }
        }),
    })),
  ]
}

const SHORT_SEEDS = 300
const inRaft = ([name, ...texts]) => [`raft/consensus/raft/${name}`, ...texts]

/** The functions that a random run of a group needs. */
async function coreFrom(url) {
  const load = (name) => import(url(`src/raft/consensus/raft/${name}.ts`))
  const { stepRaft, nextTimerMs } = await load('raft')
  const { createRaft } = await load('raft-state')
  const { RaftLog } = await load('raft-log')
  return { stepRaft, nextTimerMs, createRaft, RaftLog }
}

async function withCopy(edits, module, work) {
  const { url, remove } = plantedCopy(edits, module)
  return work(url).finally(remove)
}

/** Returns the first seed at which `runWith` throws for the planted code, but not for the correct one. */
function firstFailure(search, runWith, planted, correct) {
  return firstOfBug(search, ({ firstSeed, seeds }) => {
    for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
      const error = errorOf(() => runWith(planted, seed))
      if (error === undefined) continue
      return { seed, error, bugOnly: errorOf(() => runWith(correct, seed)) === undefined }
    }
    return undefined
  })
}

function errorOf(work) {
  try {
    work()
    return undefined
  } catch (error) {
    return error
  }
}

export function lines({ bugs, planted, found, bugOnly, medianEvents, medianWhole, seeds, ...byDefault }) {
  const cells = (cell) => {
    if (cell?.faults === undefined) return `${cell?.events ?? ''}`
    return `${cell.events} = ${cell.faults}+${cell.commands}+${cell.sends}+${cell.timers}`
  }
  const row = (what, ...rest) =>
    `  ${what.padEnd(55)}${rest.map((cell) => ` ${cell}`.padStart(22)).join('')}`
  return [
    row('events = faults+commands+sends+timers', 'found at seed', 'with default options', 'before', 'after', 'whole run'),
    ...bugs.map(({ protocol, bug, seed, defaultSeed = '', before, after, whole }) =>
      row(
        `${protocol}: ${bug}`,
        seed ?? 'not found',
        defaultSeed ?? 'not found',
        cells(before),
        cells(after),
        whole?.events ?? '',
      ),
    ),
    `  found ${found} of ${planted} within ${seeds} seeds; the median failure has ${medianEvents} events, ${medianWhole} in the whole run`,
    `  with default options, found ${byDefault.foundByDefault} of ${byDefault.triedByDefault} within ${byDefault.cpuSeconds} s of CPU time each`,
    `  ${bugOnly} of ${found} plans pass without the bug`,
    ...bugs.flatMap(({ protocol, bug, skippedSeeds }) =>
      skippedSeeds.map((seed) => `  not counted: seed ${seed} also fails without "${protocol}: ${bug}"`),
    ),
  ]
}
