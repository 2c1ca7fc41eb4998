/** Failures that stay long as plans, and are shrunk as schedules. */
import { defer, filter, map, merge, repeat, skip, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { broadcast, sendTo } from '../../../../src/index.ts'
import { type Plan, type Scenario, explore, parsePlan, renderPlan } from '../../../../src/testing.ts'
import { annotate } from '../../../../src/testing/explore/run/causal-history.ts'
import type { PlanRun } from '../../../../src/testing/explore/run/run-plan.ts'
import { finishNow } from '../../../../src/testing/explore/shared/runs.ts'
import { type Direction, Director } from '../../../../src/testing/explore/schedule/director.ts'
import { scheduleOf } from '../../../../src/testing/explore/schedule/schedule.ts'
import { shrink } from '../../../../src/testing/explore/shrink/shrink.ts'
import { runPlan } from '../run-plan.ts'

/** All nodes beat at random times. It fails once node 2 has heard so many beats of node 1. */
function beats(limit: number, options: Partial<Scenario> = {}): Scenario {
  return {
    peers: 4,
    minPeers: 4,
    untilMs: 30_000,
    recoveryMs: 1_000,
    envelopeFaults: true,
    timingFaults: true,
    protocol: (node, { random }) =>
      merge(
        defer(() => timer(500 * (1 + random()))).pipe(
          repeat(),
          map(() => `beat${node.pid}`),
          broadcast(),
          sendTo(node.outbox),
        ),
        node.inbox.pipe(
          filter(({ pid }) => pid === 1 && node.pid === 2),
          skip(limit - 1),
          map(() => 'enough'),
        ),
      ),
    checks: (world) =>
      world.check('few beats', (trace) =>
        trace.pipe(
          filter(({ type }) => type === 'output'),
          map(() => 'too many'),
        ),
      ),
    ...options,
  }
}

const CALM = 'seed 1; peers 4; until 10000; healed 9000'

function shrunk(scenario: Scenario, runs = 12) {
  const plan = parsePlan(CALM)
  const { violation } = runPlan(scenario, plan)
  const result = finishNow(
    shrink(scenario, plan, violation!, { runs, small: 0, seeds: 0, schedule: true }),
  )
  expect(result.error).toBeUndefined()
  return { ...result, line: renderPlan(result.plan) }
}

describe('a long failure', () => {
  it('keeps only the timers that it needs, and replays', { tags: 'slow' }, () => {
    const { line } = shrunk(beats(8), 40)
    expect(new Set(line.match(/timeout \d/g))).toEqual(new Set(['timeout 1']))
    expect(runPlan(beats(8), parsePlan(line)).violation?.check).toBe('few beats')
  })

  it('is shrunk as a schedule only on request', async () => {
    const scenario = beats(8, { faults: false, envelopeFaults: ['drop'] })
    const runsWith = async (options: object) => {
      const shrink = { runs: 4, small: 0, seeds: 0, ...options }
      return (await explore({ scenario, shrink, progress: false, throwOnFailure: false })).failure?.runs
    }
    expect(await runsWith({})).toBeLessThanOrEqual(8)
    expect(await runsWith({ schedule: true })).toBeGreaterThan(8)
  })

  it.each<Partial<Scenario>>([
    { timingFaults: false },
    { timingFaults: ['disk-stall'] },
    { envelopeFaults: ['delay'] },
    { spared: [1] },
  ])('gets no early timer with %j', (options) => {
    expect(shrunk(beats(8, options)).line).not.toContain('timeout 1')
  })

  it('gets no early timer if it is about a limit of rounds', () => {
    const checks: Scenario['checks'] = (world) =>
      world.check('few rounds', (trace) =>
        trace.pipe(
          filter((event) => event.type === 'timer' && event.pid === 1),
          skip(7),
          map(() => 'gives up'),
        ),
      )
    expect(shrunk(beats(99, { checks })).line).not.toContain('timeout')
  })

  it('is not tried with new faults if it is about progress', () => {
    const checks: Scenario['checks'] = (world) => world.eventually('done', 9_500, () => false)
    const [timed, untimed] = [true, false].map(
      (timingFaults) => shrunk(beats(8, { checks, timingFaults }), 4).runs,
    )
    expect(timed).toBe(untimed)
  })

  it.each([
    [{ runs: 2 }, 'runs: 2'],
    [{ seconds: 0 }, 'seconds: 0'],
  ])('names its budget of %j, and the page', async (shrink, budget) => {
    const reportOf = async (limit: number) => {
      const scenario = beats(limit, { faults: false, envelopeFaults: false, timingFaults: false })
      return `${(await explore({ scenario, shrink, progress: false, throwOnFailure: false })).failure}`
    }
    expect(await reportOf(8)).toContain(`shrink: { ${budget} }. Raise it, or save failure.toHtml()`)
    expect(await reportOf(1)).not.toContain('toHtml')
  })
})

it('a short failure keeps its line', () => {
  const { line, runs } = shrunk(beats(4, { timingFaults: false }))
  expect(shrunk(beats(4))).toMatchObject({ line, runs })
})

it('a schedule has the faults of the plan, and not those that the checks inject', () => {
  const scenario = beats(99, { checks: (world) => world.inject('crash 4') })
  const plan = parsePlan('seed 1; peers 4; until 50; healed 40; 20 isolate 3')
  const steps = scheduleOf(plan, annotate(runPlan(scenario, plan, { keepTrace: true }).trace))
  expect(steps).toMatchObject(['isolate', 'heal', 'restart'].map((type) => ({ fault: { type } })))
})

it('the checks of a directed run find its commands in their plan', () => {
  const plans: Plan[] = []
  const command = { atMs: 5, pid: 1, name: 'go' }
  runPlan(
    beats(99, { checks: (_, plan) => void plans.push(plan) }),
    parsePlan('seed 1; peers 4; until 9'),
    { steer: (world, send) => world.schedule(5, () => send(command)) },
  )
  expect(plans).toMatchObject([{ commands: [command] }])
})

describe('a director', () => {
  const scenario = beats(99)
  const faults =
    '0 drop next beat1 1>2; 0 delay next beat3 3>2 900ms; 0 duplicate next beat4 4>1 700ms; 1200 isolate 3'
  const frame = parsePlan('seed 2; peers 4; until 400')
  const arrivalsIn = ({ trace }: PlanRun) =>
    trace
      .flatMap((event) => (event.type === 'received' ? `${event.pid} ${event.msg}` : []))
      .toSorted((a, b) => parseInt(a) - parseInt(b))

  function direct(options: Partial<Direction> = {}) {
    const original = runPlan(scenario, parsePlan(`seed 1; peers 4; until 2500; ${faults}`), {
      keepTrace: true,
    })
    const steps = scheduleOf(original.plan, annotate(original.trace))
    const direction = {
      steps,
      quietMs: 6,
      tries: 5,
      looseMs: 0,
      dropsOthers: true,
      mayDelay: true,
      spared: [],
      endMs: 400,
      ...options,
    }
    let director!: Director
    runPlan(scenario, frame, {
      steer: (world, send) => (director = new Director(world, send, direction)),
    })
    return { original, plan: { ...frame, faults: director.faults } }
  }

  it('writes a plan that gives each node the same envelopes in the same order, with another seed', () => {
    const { original, plan } = direct()
    expect(arrivalsIn(original).length).toBeGreaterThan(20)
    expect(arrivalsIn(runPlan(scenario, plan, { keepTrace: true }))).toEqual(arrivalsIn(original))
  })

  it('delays nothing unless it may', () => {
    expect(renderPlan(direct().plan)).toContain('delay next')
    expect(renderPlan(direct({ mayDelay: false }).plan)).not.toContain('delay next')
  })

  it('adds no fault after the period of faults', () => {
    const times = direct({ endMs: 30 }).plan.faults.map(({ atMs }) => atMs)
    expect(Math.ceil(Math.max(...times) / 30)).toBe(1)
  })
})
