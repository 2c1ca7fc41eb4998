/** The option `processFaults`: what it adds to a search, and within which limits. */
import { NEVER } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { onOneNode } from '../../../../src/index.ts'
import { type Scenario, explore, parsePlan, renderPlan } from '../../../../src/testing.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { fewerPeers, simplifyFaults } from '../../../../src/testing/explore/shrink/smaller-plans.ts'
import { PROCESS_BUGS } from '../../../scenarios/planted/processes.ts'
import { targetedRun, seeds } from '../targeting/targeted-runs.ts'
import { runPlan } from '../run-plan.ts'

const SCENARIO = PROCESS_BUGS['a broadcast that is never relayed'].correct
const SLOW = { tags: 'slow' }

const faultsOf = (more: Partial<Scenario>, count = 20): string[] =>
  seeds(count)
    .flatMap((seed) => targetedRun({ ...SCENARIO, ...more }, seed).trace)
    .flatMap((event) => (event.type === 'fault' ? [event.fault] : []))

describe('processFaults', () => {
  it.each([
    ['crash', /^(crash|restart) /, /losing/],
    ['pause', /^(pause|resume) /, /inbox-first/],
    ['partition', /^(partition|heal)/, /heal/],
  ] as const)('keeps to the kind %s', (kind, allowed, expected) => {
    const faults = faultsOf({ faults: { kinds: [kind], everyMs: 500 } }, 10)
    expect(faults.filter((fault) => !allowed.test(fault))).toEqual([])
    expect(faults.join()).toMatch(expected)
  })

  it('adds nothing without faults, and nothing is added without it', SLOW, () => {
    expect(faultsOf({ faults: false })).toEqual([])
    expect(faultsOf({ processFaults: false, faults: { everyMs: 300 } }).join()).not.toMatch(/losing|inbox-first/)
  })

  it('injects no crash if the kinds allow only blackouts', SLOW, () => {
    expect(faultsOf({ faults: { kinds: ['blackout'] } }).join()).not.toContain('losing')
  })

  it('keeps a process down for at most four times durationMs', SLOW, () => {
    const scenario: Scenario = { ...SCENARIO, faults: { kinds: ['crash'], everyMs: 1e9, durationMs: 100 } }
    const downsMs = seeds(30).flatMap((seed) => {
      const { trace } = targetedRun(scenario, seed)
      const startOf = (pid: number, index: number) => trace.slice(index).find((one) => one.type === 'started' && one.pid === pid)!
      return trace.flatMap((event, index) => (event.type === 'crashed' ? startOf(event.pid, index).atMs - event.atMs : []))
    })
    expect(Math.max(...downsMs)).toBeCloseTo(400, 0)
  })

  it('keeps to maxDown and spared', SLOW, () => {
    for (const seed of seeds(40)) {
      const down = new Set<number>()
      for (const event of targetedRun({ ...SCENARIO, maxDown: 1, spared: [2] }, seed).trace) {
        if (event.type === 'started') down.delete(event.pid)
        if (event.type !== 'crashed') continue
        expect(down.add(event.pid).size).toBe(1)
        expect(event.pid).not.toBe(2)
      }
    }
  })

  it('crashes no process before the last late start, which would exceed maxDown', () => {
    const scenario: Scenario = { ...SCENARIO, maxDown: 1, faults: { kinds: ['crash', 'late-start'], swarm: false } }
    const early: Scenario = { ...scenario, commands: () => [1, 2, 3].map((pid) => ({ atMs: 10, pid, name: 'say' })) }
    const runs = seeds(20).map((seed) => targetedRun(early, seed).trace.map((one) => (one.type === 'fault' ? one.fault : '')).join())
    expect(runs.filter((faults) => /crash.*late-start/.test(faults))).toEqual([])
    expect(runs.join()).toContain('losing')
  })

  it('delays links at the start and after partitions, and only until the faults end', () => {
    const scenario: Scenario = { ...SCENARIO, faults: { kinds: ['partition', 'cut'], everyMs: 500 } }
    const starts = new Set<number>()
    for (const seed of seeds(40)) {
      const plain = generatePlan({ ...scenario, processFaults: false }, seed)
      const heals = plain.faults.filter(({ fault }) => fault.type === 'heal').map(({ atMs }) => atMs)
      for (const { atMs, fault } of generatePlan(scenario, seed).faults.slice(plain.faults.length)) {
        expect(atMs).toBeLessThan(plain.healedMs!)
        if (fault.type !== 'cut') continue
        expect([0, ...heals]).toContain(atMs)
        starts.add(Math.sign(atMs))
      }
    }
    expect(starts).toEqual(new Set([0, 1]))
  })

  it('cuts a broadcast that is sent before the links are up', SLOW, () => {
    const { protocol } = PROCESS_BUGS['an election that needs a punctual start'].correct
    const conditions = { delay: { kind: 'fixed', ms: 1 } } as const
    const scenario: Scenario = { peers: 3, untilMs: 100, processFaults: true, faults: { kinds: ['crash'] }, spared: [2, 3], conditions, protocol }
    const reached = seeds(200).map(
      (seed) => targetedRun(scenario, seed).trace.filter((event) => event.type === 'received' && event.from === 1).length,
    )
    expect(new Set(reached)).toEqual(new Set([0, 1, 2]))
  })

  it("targets the library's own messages too", SLOW, () => {
    const protocol: Scenario['protocol'] = (node) => onOneNode(node, 'job', () => NEVER)
    expect(faultsOf({ protocol, commands: undefined }, 10).join()).toContain('losing')
  })

  it('ends the pauses that envelopeFaults injects in both orders', SLOW, () => {
    const faults = faultsOf({ envelopeFaults: ['delay'], faults: { kinds: ['pause'], everyMs: 1e9 } }, 40)
    const resumes = faults.filter((fault) => fault.startsWith('resume'))
    expect(new Set(resumes.map((fault) => fault.endsWith('inbox-first')))).toEqual(new Set([true, false]))
  })

  it.each([false, true])('writes a line that repeats its run (envelopeFaults: %s)', SLOW, (envelopeFaults) => {
    const scenario = { ...SCENARIO, envelopeFaults }
    for (const seed of seeds(40)) {
      const { plan, trace } = targetedRun(scenario, seed)
      const again = runPlan(scenario, parsePlan(renderPlan(plan)), { keepTrace: true })
      // The search traces a held envelope before it knows for how long.
      const [first, second] = [trace, again.trace].map((events) => events.filter((event) => !('envelope' in event)))
      expect(second).toEqual(first)
    }
  })

  it('must be a boolean', async () => {
    const scenario = { ...SCENARIO, processFaults: ['crash'] as never }
    await expect(explore({ scenario })).rejects.toThrow(/processFaults: expected/)
  })

  it('is the default', () => {
    expect(SCENARIO.processFaults).toBeUndefined()
    expect(faultsOf({}, 5)).toEqual(faultsOf({ processFaults: true }, 5))
    expect(faultsOf({}, 5)).not.toEqual(faultsOf({ processFaults: false }, 5))
  })
})

it('the shrinker tries a crash with fewer losses, a plain resume, and fewer nodes', () => {
  const plan = parsePlan('seed 1; peers 3; until 9; 1 crash 1 losing 2,3; 2 resume 3 inbox-first')
  expect([...simplifyFaults(plan), ...fewerPeers(plan)].map((one) => renderPlan(one).split('until 9; ')[1])).toEqual([
    '1 crash 1; 2 resume 3 inbox-first',
    '1 crash 1 losing 3; 2 resume 3 inbox-first',
    '1 crash 1 losing 2; 2 resume 3 inbox-first',
    '1 crash 1 losing 2,3; 2 resume 3',
    '1 crash 1 losing 2',
    '1 crash 1 losing 2; 2 resume 2 inbox-first',
    '2 resume 2 inbox-first',
  ])
})
