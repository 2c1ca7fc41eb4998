/** Exploring: many plans, long shrinking, and worker threads. */
// @module-tag simulation
import { describe, expect, it } from 'vitest'
import { generatePlan, generateSmallPlan } from '../../../src/testing/explore/run/generate-plan.ts'
import { explore } from '../../../src/testing/explore/explore.ts'
import { fewerPeers, planEventsOf, timeOf, withPlanEvents } from '../../../src/testing/explore/shrink/smaller-plans.ts'
import { mutatePlan } from '../../../src/testing/explore/shrink/mutate-plan.ts'
import { type Plan, parsePlan, renderPlan } from '../../../src/testing/explore/shared/plan.ts'
import type { World } from '../../../src/testing/simulation/world.ts'
import { ROOT } from '../../guards/sources.ts'
import { finishNow } from '../../../src/testing/explore/shared/runs.ts'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { replay } from '../../../src/testing/explore/replay.ts'
import { SimulationError } from '../../../src/testing/simulation/checks/simulation-error.ts'
import { runPlan } from './run-plan.ts'
import { plantedScenario } from '../../scenarios/planted/planted.ts'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { RELAY } from './relay.ts'
import { shrink } from '../../../src/testing/explore/shrink/shrink.ts'

describe('a plan', () => {
  it('gives the same run each time', () => {
    const scenario = plantedScenario('election')
    for (let seed = 1; seed <= 5; seed++) {
      const plan = generateSmallPlan(scenario, seed)
      const [one, other] = [1, 2].map(() => runPlan(scenario, plan, { keepTrace: true }).trace)
      expect(one?.length).toBeGreaterThan(10)
      expect(JSON.stringify(other)).toBe(JSON.stringify(one))
    }
  })
})

/** A small failure needs few runs. */
const FEW_RUNS = { runs: 400 }

describe('a mutated plan', () => {
  const random = seededRandom(1)
  const generated = Array.from({ length: 20 }, (_, seed) =>
    generatePlan(plantedScenario('lock'), seed),
  )
  const pairs = generated.flatMap((plan) =>
    Array.from({ length: 50 }, () => [plan, mutatePlan(random, plan, 3)] as const),
  )

  it('never has more events, and keeps the time to recover', () => {
    for (const [plan, other] of pairs) {
      expect(planEventsOf(other).length).toBeLessThanOrEqual(planEventsOf(plan).length)
      expect(other.peers).toBeGreaterThanOrEqual(3)
      expect(other).toMatchObject({ untilMs: plan.untilMs, healedMs: plan.healedMs })
      for (const { atMs } of [...other.faults, ...other.commands]) {
        expect(atMs).toBeGreaterThanOrEqual(0)
        expect(atMs).toBeLessThanOrEqual(plan.healedMs ?? 0)
      }
      expect(parsePlan(renderPlan(other))).toEqual(other)
    }
  })

  it('differs in its seed, its times, its size', () => {
    const some = (differs: (plan: Plan, other: Plan) => boolean): boolean =>
      pairs.some(([plan, other]) => differs(plan, other))
    expect(some((plan, other) => plan.seed !== other.seed)).toBe(true)
    expect(some((plan, other) => planEventsOf(other).length < planEventsOf(plan).length)).toBe(true)
    expect(some((plan, other) => other.peers < plan.peers)).toBe(true)
    const moments = (plan: Plan): string => planEventsOf(plan).map(timeOf).join(',')
    const moved = (plan: Plan, other: Plan): boolean =>
      planEventsOf(plan).length === planEventsOf(other).length && moments(plan) !== moments(other)
    expect(some(moved)).toBe(true)
  })
})

describe('explore', () => {
  it('finds, shrinks, draws and replays', async () => {
    const { failure, seeds } = await explore({
      scenario: RELAY,
      seeds: 20,
      shrink: FEW_RUNS,
      progress: false,
      throwOnFailure: false,
    })
    expect(seeds).toBe(failure?.seed)
    expect(failure?.shrunk).toEqual({ events: 2, faults: 0, commands: 1, sends: 1, timers: 0 })
    const { seed, untilMs } = failure?.plan ?? {}
    const found = failure?.found.events
    expect(failure?.toString().split('\n')).toEqual([
      '3 is never output: node 2 outputs 3',
      `seed 1, shrunk from ${found} events to 2: 0 faults, 1 command, 1 send, 0 timers`,
      '',
      // b and c are in one millisecond: node 2 outputs what it receives.
      expect.stringMatching(/^network - .*-   #$/),
      expect.stringMatching(/^node 1  \(ab\) .*-   -$/),
      expect.stringMatching(/^node 2  - .*\(bc\)-$/),
      'a = command send {"value":3}',
      'b = 1 to 2: {"value":3}',
      'c = output {"value":3}',
      '# = node 2 outputs 3',
      '',
      `replay('seed ${seed}; peers 2; until ${untilMs}; 0 command 1 send {"value":3}', scenario)`,
    ])
    const line = /'(.*)'/.exec(failure?.replay ?? '')?.[1] ?? ''
    expect(() => replay(line, RELAY)).toThrow(SimulationError)
    const { checks: _, ...healthy } = RELAY
    expect(replay(line, healthy).violation).toBeUndefined()
  })

  it('never shrinks to another check, even if that one fails in a smaller plan', async () => {
    const expectOutput = (world: World): void => {
      let hasOutput = false
      world.trace.subscribe(({ type }) => (hasOutput ||= type === 'output'))
      world.eventually('a node has an output', 800, () => hasOutput)
    }
    const checks = (world: World, plan: Plan): void => {
      RELAY.checks?.(world, plan)
      expectOutput(world)
    }
    const scenario = { ...RELAY, faults: false, checks } as const
    const { failure } = await explore({ scenario, shrink: FEW_RUNS, progress: false, throwOnFailure: false })
    expect(failure?.violation.check).toBe('3 is never output')
    expect(failure?.plan.commands.map(({ args }) => args)).toEqual([{ value: 3 }])
    const nothing = runPlan(scenario, { ...generatePlan(scenario, 1), commands: [] })
    expect(nothing.violation?.check).toBe('a node has an output')
  })

  it('keeps no event and no node that can be removed', async () => {
    const conditions = { delay: { kind: 'fixed', ms: 1 } } as const
    const planted = plantedScenario('register', 'a commit by a majority of the reachable nodes')
    const scenario = { ...planted, conditions, minPeers: 2 }
    const { failure } = await explore({ scenario, shrink: FEW_RUNS, progress: false, throwOnFailure: false })
    const { plan, violation } = failure ?? {}
    if (plan === undefined) throw new Error('the planted bug was not found')
    const items = planEventsOf(plan)
    expect(items.length).toBeGreaterThanOrEqual(2)
    expect(runPlan(scenario, plan).violation).toEqual(violation)
    for (const item of items) {
      const rest = withPlanEvents(
        plan,
        items.filter((one) => one !== item),
      )
      expect(runPlan(scenario, rest).violation?.check).not.toBe(violation?.check)
    }
    for (const less of fewerPeers(plan)) {
      expect(less.peers < 2 || runPlan(scenario, less).violation).not.toEqual(violation)
    }
  })

  it('runs in this thread, and reports it, if worker threads cannot import the module', async () => {
    const scenario = new URL('../../scenarios/planted/five-nodes.ts', import.meta.url)
    const lines: string[] = []
    const progress = (line: string): void => void lines.push(line)
    const { seeds, cores, report } = await explore({ scenario, seeds: 16, cores: 2, progress })
    expect(seeds).toBe(16)
    // From Node 22.18 on, workers can import TypeScript.
    const isFallback = cores === 1
    const reason = expect.stringMatching(
      /^explore: running on one core, because worker threads cannot import the scenario: /,
    )
    // A slow machine reports its progress, too.
    const reasons = lines.filter((line) => !line.includes(' of 16 seeds') && !report.text.includes(line))
    expect(reasons).toEqual(isFallback ? [reason] : [])
  })

  it('yields to other tasks between seeds', async () => {
    let ticks = 0
    const ticker = setInterval(() => ticks++, 0)
    await explore({ scenario: { ...RELAY, checks: () => undefined, strict: false }, seeds: 64, progress: false })
    clearInterval(ticker)
    expect(ticks).toBeGreaterThan(2)
  })

  it('shrinks within its budget, and always the same way', () => {
    const scenario = plantedScenario('register', 'a reply counted twice')
    const generated = Array.from({ length: 200 }, (_, index) => generatePlan(scenario, index + 1))
    const plan = generated.find((one) => runPlan(scenario, one).violation !== undefined)
    if (plan === undefined) throw new Error('the planted bug was not found')
    const { violation } = runPlan(scenario, plan)
    if (violation === undefined) throw new Error('two runs of one plan differ')
    const options = { runs: 30, seeds: 5, small: 10 }
    const shrunk = finishNow(shrink(scenario, plan, violation, options))
    expect(shrunk.violation.check).toBe(violation.check)
    expect(shrunk.runs).toBeLessThanOrEqual(30 + 1 + 30)
    expect(finishNow(shrink(scenario, plan, violation, options)).plan).toEqual(shrunk.plan)
  })
})

describe('a module on several cores', () => {
  const PROGRAM = join(ROOT, 'test', 'testing', 'explore', 'programs', 'explore.js')

  function run(...args: readonly string[]): Promise<Record<string, unknown>> {
    return new Promise((resolve, reject) => {
      execFile(process.execPath, [PROGRAM, ...args], (error, out, err) => {
        if (error === null) resolve(JSON.parse(out) as Record<string, unknown>)
        else reject(new Error(`${error.message}\n${err}`))
      })
    })
  }

  it('ends its threads when its signal aborts', { timeout: 60_000 }, async () => {
    expect(await run('default', '100000000', '2', '1500')).toEqual({ error: expect.stringContaining('aborted due to timeout') })
  })

  it('finds the same failure as on one core', async () => {
    const [two, one] = await Promise.all([run('crashing', '64', '2'), run('crashing', '64', '1')])
    expect(one['failure']).toMatchObject({
      seed: expect.any(Number),
      replay: expect.stringContaining('crash'),
    })
    expect(two['failure']).toEqual(one['failure'])
  })

  it.each(['default', 'withProcessFaults'])('counts every seed once in the scenario %s', async (name) => {
    const [two, one] = await Promise.all([run(name, '24', '2'), run(name, '24', '1')])
    const { seconds: _, cores, ...counts } = one
    expect([cores, two['cores']]).toEqual([1, 2])
    expect(counts).toMatchObject({ seeds: 24 })
    expect(two).toMatchObject(counts)
  })

  it('reports what is wrong with a module', { timeout: 60_000 }, async () => {
    const [nothing, absent, throwing, exiting] = await Promise.all([
      run('nothing', '9', '2'),
      run('absent', '9', '2'),
      run('throwing', '16', '2'),
      run('exiting', '16', '2'),
    ])
    expect(nothing['error']).toMatch(
      /trials\.js does not export a scenario named "nothing"; it exports crashing, default, exiting, nothing/,
    )
    expect(absent['error']).toMatch(/trials\.js does not export a scenario named "absent"/)
    expect(throwing['error']).toMatch(/^out of order \(at 0 ms, seed \d+\) \(trials\.js:\d+\) \(with seed/)
    expect(exiting['error']).toMatch(
      /^a worker thread ended with exit code 3 \(in seeds (1 to 8|9 to 16); to rerun in this thread, set cores: 1, firstSeed: /,
    )
  })
})
