/** Nodes that stay down, long outages, rounds, and the budget in seconds. */
import { readFileSync } from 'node:fs'
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { BROADCAST, majority, onOneNode, quorum, withSelf } from '../../../../src/index.ts'
import { type Plan, type Scenario, answersEveryCall, explore, parsePlan, recordCalls, renderPlan, replay } from '../../../../src/testing.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { fencesOf } from '../../../docs/fences.ts'
import { idle } from '../idle-runs.ts'

const plansOf = (scenario: Scenario) => Array.from({ length: 60 }, (_, at) => generatePlan(scenario, at + 1))
const quiet = { progress: () => {}, shrink: { runs: 15, small: 3, seeds: 1 } }

describe('staysDown', () => {
  const asking = (enough: rx.OperatorFunction<{ pid: number }, unknown>): Scenario => ({
    peers: 3,
    untilMs: 600,
    faults: false,
    staysDown: 1,
    commands: (_, { healedMs }) => [1, 2, 3].map((pid) => ({ atMs: healedMs! + 1, pid, name: 'ask' })),
    protocol: (node, _local, commands) => {
      const { inbox, outbox } = withSelf(node)
      inbox.subscribe(({ pid, msg }) => msg === 'ask' && outbox.next({ pid, msg: 'yes' }))
      const ask = () => (outbox.next({ pid: BROADCAST, msg: 'ask' }), inbox.pipe(rx.filter(({ msg }) => msg === 'yes'), enough))
      return commands.pipe(recordCalls(ask))
    },
    checks: (world, plan) => answersEveryCall(world, plan, { withinMs: 1_000 }),
  })

  it('fails a protocol that needs every node, with a line that passes a majority', async () => {
    const { failure } = await explore({ scenario: asking(quorum(3)), seeds: 20, throwOnFailure: false, ...quiet })
    expect(failure?.plan).toMatchObject({ peers: 3, down: [expect.any(Number)] })
    for (const line of [renderPlan(failure!.plan), 'seed 1; peers 3; until 99; healed 9; cut-off 2; 20 command 1 ask; 20 command 2 ask']) {
      expect(renderPlan(parsePlan(line))).toBe(line)
      expect(() => replay(line, asking(quorum(3)))).toThrow(/with only node \d away/)
      expect(replay(line, asking(majority([1, 2, 3]))).violation).toBeUndefined()
    }
  })

  it('is off unless set, leaves out spared nodes, and must leave a node', async () => {
    const downOf = (scenario: Scenario) => new Set(plansOf(scenario).flatMap(({ down }) => down ?? []))
    expect([downOf(idle), downOf({ ...idle, staysDown: 1, spared: [2] })]).toEqual([new Set(), new Set([1, 3])])
    await expect(explore({ scenario: { ...idle, staysDown: 3 } })).rejects.toThrow('staysDown')
    expect(() => replay('seed 1; peers 3; until 9; healed 5; down 4', idle)).toThrow('down 4')
  })

  it("is respected by the manual's check that every node gets every value", () => {
    const { body } = fencesOf(readFileSync('docs/testing/searches.md', 'utf8')).find((one) => one.body.includes('haveAll'))!
    const scenario: Scenario = { ...idle, protocol: ({ pid }) => (pid < 3 ? rx.of('a') : rx.NEVER), checks: new Function(`${body}\nreturn checks`)() }
    expect(() => replay('seed 1; peers 3; until 200; healed 9', scenario)).toThrow('every value')
    expect(replay('seed 1; peers 3; until 200; healed 9; down 3', scenario).violation).toBeUndefined()
  })
})

describe('a long outage', () => {
  const job: Scenario = { peers: 2, untilMs: 30_000, protocol: (node) => onOneNode(node, 'job', () => rx.interval(1_000)) }
  const spanOf = ({ faults }: Plan) =>
    faults
      .filter(({ fault }) => ['partition', 'heal'].includes(fault.type))
      .flatMap(({ atMs, fault }, at, all) => (fault.type === 'partition' ? [[atMs, all[at + 1]?.atMs ?? 0] as const] : []))
      .find(([from, to]) => to - from >= 15_000)

  it('has commands during and after it, and comes only where it is allowed', () => {
    const commands = () => [10_000, 19_900].map((atMs) => ({ atMs, pid: 1, name: 'go' }))
    const spans = plansOf({ ...job, commands }).map(spanOf).filter((span) => span !== undefined)
    expect(spans.length).toBeGreaterThan(4)
    expect(spans.filter(([from, to]) => from > 10_000 || to > 19_900)).toEqual([])
    for (const faults of [{ durationMs: 1_000 }, { kinds: ['crash'] }, false] as const) expect(plansOf({ ...job, faults }).filter(spanOf)).toEqual([])
  })

  it('loses a peer, and the report of a short run says how to get there', async () => {
    const search = { firstSeed: plansOf(job).find(spanOf)!.seed, seeds: 1, ...quiet }
    expect((await explore({ scenario: job, throwOnFailure: false, ...search })).report.seedsWithLostPeer).toBe(1)
    expect((await explore({ scenario: { ...job, untilMs: 5_000 }, throwOnFailure: false, ...search })).report.text).toContain('set untilMs: 30_000')
  })
})

describe('timingFaults', () => {
  const commands = [1, 2, 3, 4, 1, 2].map((pid, args) => ({ atMs: 300 * args, pid, name: 'go', args }))
  const plans = (timingFaults: Scenario['timingFaults']) => plansOf({ ...idle, peers: 4, envelopeFaults: true, timingFaults, commands: () => commands })

  it('adds early timers and halves only as it says, while disks stall without it too', () => {
    const kindsOf = (all: Plan[]) => [/timeout/, /stall.*power-off/, /isolate \d,\d/].map((kind) => all.some((plan) => kind.test(renderPlan(plan))))
    expect([plans(false), plans(['disk-stall']), plans(true)].map(kindsOf)).toEqual([[false, true, false], [false, true, true], [true, true, true]])
  })

  it('keeps the order and the nodes of the commands', () => {
    for (const plan of plans(true))
      expect(plan.commands.toSorted((a, b) => a.atMs - b.atMs)).toMatchObject(commands.map(({ pid, args }) => ({ pid, args })))
  })
})

it('a search ends at its seconds or its seeds, whichever comes first', async () => {
  const seedsOf = async (budget: object) => (await explore({ scenario: idle, ...budget, throwOnFailure: false, ...quiet })).seeds
  expect([await seedsOf({ seconds: 0 }), await seedsOf({ seconds: 600, seeds: 3 })]).toEqual([1, 3])
})
