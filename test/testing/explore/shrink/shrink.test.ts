/** What is left of a failure after shrinking. */
import { describe, expect, it } from 'vitest'
import { NEVER, filter, map, skip, take, timer } from 'rxjs'
import type { Scenario } from '../../../../src/testing/explore/scenario.ts'
import { outputs } from '../../../scenarios/planted/outputs.ts'
import { type Plan, parsePlan, renderPlan } from '../../../../src/testing/explore/shared/plan.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { planRun } from '../../../../src/testing/explore/run/run-plan.ts'
import { runPlan } from '../run-plan.ts'
import { finish, finishNow } from '../../../../src/testing/explore/shared/runs.ts'
import { type ShrinkOptions, type ShrinkProgress, shrink } from '../../../../src/testing/explore/shrink/shrink.ts'
import { truncateAtViolation } from '../../../../src/testing/explore/shrink/smaller-plans.ts'
import { planOf } from '../events.ts'

/** A lease is renewed every `everyMs`; a crash within 3 ms of the renewal, from the second on, fails. */
function leases(everyMs: number): Scenario {
  return {
    peers: 2,
    untilMs: 10_000,
    protocol: ({ pid }, { restarts }) =>
      timer(everyMs, everyMs).pipe(map((renewal) => ({ pid, restarts, renewal }))),
    checks: (world) =>
      world.check('no crash during a renewal', (trace) => {
        let renewedMs = -Infinity
        trace.pipe(outputs<{ pid: number; renewal: number }>()).subscribe(({ atMs, value }) => {
          if (value.pid === 1 && value.renewal > 0) renewedMs = atMs
        })
        return trace.pipe(
          filter(({ type, atMs }) => type === 'crashed' && atMs - renewedMs < 3),
          map(() => 'crashed'),
        )
      }),
  }
}

describe('a failure that needs a periodic timer', () => {
  it.each([
    [300, 3_902],
    [150, 3_151],
    [70, 2_801],
  ])('of %i ms is moved to one of its first rounds, from %i ms', { tags: 'slow' }, (everyMs, atMs) => {
    const scenario = leases(everyMs)
    const plan = parsePlan(`seed 1; peers 2; until 9000; ${atMs} crash 1`)
    const { violation } = runPlan(scenario, plan, { keepTrace: true })
    expect(violation).toBeDefined()
    const options = { runs: 60, seeds: 0, small: 0 }
    const { plan: shrunk, history } = finishNow(shrink(scenario, plan, violation!, options))
    expect(shrunk.faults[0]?.atMs).toBeLessThan(3 * everyMs)
    expect(history.timers).toBeLessThanOrEqual(3)
  })
})

/** Its check fails at a fixed time, for what the plan has in it. */
function failingIf(fails: (line: string, plan: Plan) => boolean, atMs = 1_000, more: Partial<Scenario> = {}): Scenario {
  return {
    peers: 1,
    untilMs: 1_000,
    faults: false,
    protocol: (_node, _local, commands) => commands.subscribe(),
    checks(world, plan) {
      const past = truncateAtViolation(plan, { check: 'it', detail: '', atMs })
      let holds = true
      world.at(Math.min(atMs, plan.untilMs), () => (holds = !fails(renderPlan(past), past)))
      world.always('it', () => holds)
    },
    ...more,
  }
}

async function shrunk(scenario: Scenario, parts: string, options: ShrinkOptions = {}, progress?: ShrinkProgress) {
  const plan = planOf(`peers 1; ${parts}`)
  const { violation } = await finish(planRun(scenario, plan))
  const result = await finish(shrink(scenario, plan, violation!, { runs: 40, seeds: 0, small: 0, ...options }, progress))
  return { ...result, line: renderPlan(result.plan) }
}
const many = (count: number, part: string) => Array.from({ length: count }, (_, at) => `${at + 1} ${part}`).join('; ')

describe('shrinking', () => {
  it('leaves the needed events and nodes, early, with a plain fault and without a delay', async () => {
    const scenario = { ...failingIf((line) => /delay next a.*command \d go/.test(line)), minPeers: 2 }
    const { line } = await shrunk(scenario, 'peers 4; delay 1..5ms; 130 delay next a 37ms; 200 pause 2; 300 command 4 go; 400 command 1 idle', { runs: 60 })
    expect(line).toMatch(/^seed \d+; peers 2; until 1000; 0 delay next a 1ms; 0 command 2 go$/)
  })

  it('removes all faults of a sort in one run, if there are more than eight', async () => {
    const lines: string[] = []
    const scenario = failingIf((line) => line.includes('drop next b'))
    const checks: Scenario['checks'] = (world, plan) => (lines.push(renderPlan(plan)), scenario.checks!(world, plan))
    await shrunk({ ...scenario, checks }, `${many(4, 'duplicate next a')}; ${many(4, 'drop next a')}; 9 drop next b`, { runs: 6 })
    expect(lines.slice(2, 5).map((line) => parsePlan(line).faults.length)).toEqual([5, 0, 1])
  })

  it('takes another seed if the failure is smaller with it', async () => {
    const scenario = failingIf((_, { seed, commands }) => commands.length >= (seed === 3 ? 1 : 2))
    const protocol: Scenario['protocol'] = () => undefined
    const checks: Scenario['checks'] = (world, plan) => {
      if (plan.seed !== 3) world.at(1, () => world.as(1, () => timer(1).subscribe()))
      scenario.checks!(world, plan)
    }
    expect((await shrunk({ ...scenario, protocol, checks }, '0 command 1 a; 0 command 1 b', { seeds: 3, runs: 8 })).plan).toMatchObject({ seed: 3, commands: [{}] })
  })

  it('starts from a small plan that fails', async () => {
    const commands = () => [{ atMs: 0, pid: 1, name: 'small' }]
    const scenario = failingIf((line, plan) => line.includes('small') || plan.commands.length === 5, 1_000, { commands })
    expect((await shrunk(scenario, many(5, 'command 1 go'), { small: 2, runs: 12 })).plan.commands).toEqual(commands())
  })

  it('starts from calm plans after a turnover, and cuts them short like the failure', async () => {
    const plans: Plan[] = []
    const scenario = failingIf((line) => line.includes('isolate'), 1_000, { peers: 3, untilMs: 900, faults: {}, envelopeFaults: true })
    const checks: Scenario['checks'] = (world, plan) => (plans.push(plan), scenario.checks!(world, plan))
    await shrunk({ ...scenario, checks }, 'peers 3; 5 isolate 1', { small: 4, runs: 5 })
    expect(plans.slice(2, 6).map(({ untilMs, healedMs, faults }) => untilMs === healedMs && faults.length === 0)).toEqual([true, true, true, false])
  })

  it('does not move to an error of another line', async () => {
    const protocol: Scenario['protocol'] = (_node, _local, commands) => {
      let isPrepared = false
      return commands.pipe(
        filter(({ name }) => {
          if (name === 'prepare') return !(isPrepared = true)
          if (isPrepared) throw new Error('the bug')
          throw new Error('not prepared')
        }),
      )
    }
    const { plan, violation } = await shrunk({ async: true, peers: 1, untilMs: 9, protocol }, 'until 9; 1 command 1 prepare; 2 command 1 go', { runs: 8 })
    expect([plan.commands.length, violation.detail]).toEqual([2, expect.stringContaining('the bug')])
  })

  it('keeps only the history of the outputs that the check needs', async () => {
    const scenario: Scenario = {
      peers: 2,
      untilMs: 100,
      protocol: ({ pid }) => timer(10 * pid),
      checks: (world) => world.check('silent', (trace) => trace.pipe(filter((event) => event.type === 'output' && event.pid === 2), map(() => 'spoke'))),
    }
    const { history } = await shrunk(scenario, 'peers 2', { runs: 8 })
    expect(history.events).toMatchObject([{ type: 'timer', pid: 2 }, { type: 'output', pid: 2 }])
  })

  it('prefers a plan with fewer timers, even if the check depends on none of them', async () => {
    const scenario: Scenario = {
      peers: 2,
      untilMs: 100,
      protocol: ({ pid }) => (pid === 1 ? timer(20) : undefined),
      checks(world, { seed }) {
        world.at(1, () => world.as(2, () => timer(0, 1).pipe(take(seed === 2 ? 1 : 9)).subscribe()))
        world.check('silent', (trace) => trace.pipe(outputs(), map(() => 'spoke')))
      },
    }
    expect((await shrunk(scenario, 'peers 2', { seeds: 3, runs: 8 })).plan.seed).toBe(2)
  })

  it('refuses a plan that does not fail', () => {
    const violation = { check: 'it', detail: '', atMs: 0 }
    expect(() => finishNow(shrink(failingIf(() => false), planOf(), violation))).toThrow('cannot shrink a plan that does not make the check fail')
  })

  it('reports each run, waits when it is told to, and stays within its budget', async () => {
    const reports: string[] = []
    const shrinking = (runs: number, events: number) => {
      reports.push(`${runs}: ${events}`)
      return runs === 2 ? Promise.resolve().then(() => reports.push('waited')) : undefined
    }
    const scenario = failingIf((_, { commands }) => commands.length >= 30)
    const { runs, isOutOfTime } = await shrunk(scenario, many(30, 'command 1 go'), { runs: 5 }, { nowMs: () => 0, shrinking })
    expect(reports.slice(0, 4)).toEqual(['1: Infinity', '2: 30', 'waited', '3: 30'])
    expect([runs, isOutOfTime]).toEqual([10, false])
  })

  it('ends each stage by its part of the time', async () => {
    let nowMs = 5_000
    const progress = { nowMs: () => nowMs, shrinking: () => void (nowMs += 1_000) }
    const scenario = failingIf((_, { commands }) => commands.length >= 30)
    expect(await shrunk(scenario, many(30, 'command 1 go'), { runs: 500, small: 99, seconds: 25 }, progress)).toMatchObject({ runs: 23, isOutOfTime: true })
  })

  it('spends a tenth of the time on the outputs first, and what is left of it last', async () => {
    let nowMs = 0
    const sizes: number[] = []
    const progress = { nowMs: () => nowMs, shrinking: () => void (nowMs += 1_000) }
    const scenario: Scenario = {
      peers: 1,
      untilMs: 9,
      protocol: (_node, _local, commands) => commands,
      checks(world, { commands }) {
        sizes.push(commands.length)
        world.check('silent', (trace) => trace.pipe(outputs(), skip(19), map(() => 'spoke')))
      },
    }
    const commands = [...'abcdefghijklmnopqrst'].map((name) => `1 command 1 ${name}`).join('; ')
    expect(await shrunk(scenario, `until 9; ${commands}`, { runs: 500, seconds: 25 }, progress)).toMatchObject({ runs: 25 })
    expect(sizes.slice(1, 5).map((count) => count === 20)).toEqual([true, true, true, false])
  })
})

describe('shrinking an async failure', () => {
  const ASYNC = { async: true }

  it('keeps every command if the final check also fails without any', async () => {
    const parts = `healed 500; ${many(3, 'command 1 go')}`
    expect((await shrunk(failingIf(() => true, 500, ASYNC), parts, { runs: 8 })).plan.commands).toHaveLength(3)
    expect((await shrunk(failingIf(() => true, 100, ASYNC), parts, { runs: 8 })).plan.commands).toHaveLength(0)
    expect((await shrunk(failingIf((line) => line.includes('go'), 500, ASYNC), parts, { runs: 8 })).plan.commands).toHaveLength(1)
  })

  it('keeps the restart without which a command is lost, and the time to recover', async () => {
    const scenario = failingIf((line) => /crash.* command/.test(line), 1_000, ASYNC)
    const { line } = await shrunk(scenario, 'healed 500; 10 crash 1; 20 restart 1; 30 command 1 go', { runs: 10 })
    const { untilMs, healedMs = NaN, faults } = parsePlan(line)
    expect([faults.length, untilMs - healedMs]).toEqual([2, 500])
  })
})

it('stops soon after its first plan if that has taken long to shrink', { tags: ['slow', 'simulation'] }, () => {
  const scenario: Scenario = {
    peers: 2,
    untilMs: 10_000,
    protocol: () => NEVER,
    faults: { kinds: ['crash'], everyMs: 100, durationMs: 50 },
    checks: (world) =>
      world.check('under 16 crashes', (trace) => trace.pipe(filter(({ type }) => type === 'crashed'), skip(15), map(() => 'too many'))),
  }
  const plan = generatePlan(scenario, 1)
  const { violation } = runPlan(scenario, plan, { keepTrace: true })
  const { runs, plan: shrunk } = finishNow(shrink(scenario, plan, violation!))
  expect(shrunk.faults.length).toBeLessThanOrEqual(32)
  // Each further plan, and each further hundred idle mutations, would add about 100 runs.
  expect(runs).toBeLessThan(760)
})
