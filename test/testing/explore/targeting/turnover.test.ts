/** An isolation moves from node to node when one says something new. */
import { describe, expect, it } from 'vitest'
import { FLOW_CHANNEL } from '../../../../src/common/model/channel.ts'
import type { SentEvent, TraceEvent } from '../../../../src/node/recording/trace-event.ts'
import { type TurnoverTactics, seedsLike, turnoverOf } from '../../../../src/testing/explore/targeting/turnover-tactics.ts'
import { Turnover } from '../../../../src/testing/explore/targeting/turnover.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { parsePlan, renderPlan } from '../../../../src/testing/explore/shared/plan.ts'
import { runPlan } from '../run-plan.ts'
import type { Scenario } from '../../../../src/testing/explore/scenario.ts'
import { interval } from 'rxjs'
import { seeds } from './targeted-runs.ts'
import { arrival, output, planOf, rounds, sent, started } from '../events.ts'
import { idle } from '../idle-runs.ts'
import { routeOf, stubWorld, textsOf } from './stub-world.ts'

const lossy: Scenario = { ...idle, envelopeFaults: true, recoveryFaults: false }
const CALM: TurnoverTactics = { needsLeader: false, payload: 0, answers: 0, kinds: 0, forget: 0, moments: ['unheard'], restart: 0, dwell: 0, startsIsolated: false, echo: 0 }
const put = (atMs: number, pid: number, to: number, entry = atMs) => sent(atMs, pid, to, { type: 'put', entries: [entry] })

/** A network delay is 2 ms, and every random number is `draw`. */
function withTurnover(tactics: Partial<TurnoverTactics>, more: Partial<Scenario> & { peers?: number } = {}, draw = 0.5) {
  const parts = stubWorld(more.peers)
  const plan = planOf('until 2000; healed 1000; delay 2ms')
  const turnover = new Turnover(parts.world, { ...lossy, ...more }, plan, parts.targeted, { tactics: { ...CALM, ...tactics }, random: () => draw })
  /** Returns all faults so far. */
  const after = (...events: readonly TraceEvent[]) => {
    for (const event of events) {
      parts.stub.nowMs = event.atMs
      turnover.note(event)
    }
    return textsOf(parts.faults)
  }
  return { ...parts, turnover, after }
}

describe('a novel message with a payload', () => {
  it.each([['unheard', 10.1], ['unanswered', 13.1], ['answered', 30.1]] as const)('isolates its sender %s at %d ms', (moment, atMs) => {
    expect(withTurnover({ payload: 1, moments: [moment] }).after(put(10, 2, 1))).toEqual([`${atMs} isolate 2`])
  })

  it.each<[string, TraceEvent]>([
    ['a message without a payload', sent(10, 1, 2, 'vote')],
    ['a message to the sender', put(10, 1, 1)],
    ['a message of the library', { ...put(10, 1, 2), channel: FLOW_CHANNEL }],
    ['an output', output(10, 1, [[1]])],
    ['a message of a spared node', put(10, 3, 1)],
    ['a message of an isolated node', put(10, 2, 1)],
  ])('is not %s', (_, event) => {
    const { after, isolated } = withTurnover({ payload: 1 }, { spared: [3] })
    isolated.push(2)
    expect(after(event)).toEqual([])
  })

  it('is new again after a restart', () => {
    expect(withTurnover({ payload: 1 }).after(put(10, 1, 2, 7), put(20, 1, 3, 7), started(25, 1), put(37, 1, 2, 7))).toEqual(['10.1 isolate 1', '37.1 isolate 1'])
  })

  it('waits for the move that is under way, and for the dwell after it', () => {
    const { after } = withTurnover({ payload: 1, moments: ['answered'], dwell: 0.5 })
    expect(after(put(10, 1, 2), put(380, 2, 1), put(381, 3, 1))).toEqual(['30.1 isolate 1', '401.1 isolate 3'])
  })

  it('counts for less after 24 of its kind', () => {
    expect(withTurnover({ payload: 1 }).after(...rounds(60, (atMs) => put(atMs, 1, 2)))).toHaveLength(47)
  })

  it('is left alone after 200 faults', () => {
    expect(withTurnover({ payload: 1 }, {}, 0).after(...rounds(210, (atMs) => put(atMs / 10, 1, 2)))).toHaveLength(200)
  })

  it('includes what a leader sends between its heartbeats, but not their counters', () => {
    const beats = rounds(4, (atMs, count) => sent(atMs, 1, 2, { type: 'beat', count }))
    expect(withTurnover({ payload: 1 }).after(...beats, sent(45, 1, 2, 'flat'))).toEqual(['45.1 isolate 1'])
    expect(withTurnover({ kinds: 1 }).after(...beats)).toEqual(['10.1 isolate 1', '20.1 isolate 1'])
  })

  it.each<[Scenario['faults'], string[]]>([
    [{}, ['10.1 power-off 1', '10.1 restart 1']],
    [{ kinds: ['crash'] }, ['10.1 crash 1', '10.1 restart 1']],
    [false, []],
  ])('restarts its sender as hard as %j allows', (faults, restart) => {
    expect(withTurnover({ payload: 1, restart: 1 }, { faults }).after(put(10, 1, 2))).toEqual(['10.1 isolate 1', ...restart])
  })

  it('may be forgotten by its sender, while a node that can hear it is isolated', () => {
    const restart = ['10.1 power-off 1', '10.1 restart 1']
    const tactics = { payload: 1, forget: 1 }
    expect(withTurnover(tactics).after(put(10, 1, 2))).toEqual([...restart, '70.1 isolate 2'])
    const { after, isolated } = withTurnover(tactics, {}, 0)
    isolated.push(2)
    expect(after(put(10, 1, 2))).toEqual([...restart, '13.1 isolate 3'])
    expect(withTurnover(tactics, { spared: [2, 3] }).after(put(10, 1, 2))).toEqual(restart)
  })

  it.each([[4, 1], [5, 2], [7, 3]])('of one of %i nodes isolates %i, which leaves a majority', (peers, count) => {
    const { after, faults } = withTurnover({ payload: 1 }, { peers })
    after(put(10, peers, 1))
    const { pids } = faults[0]!.fault as { pids: readonly number[] }
    expect([new Set(pids).size, pids.at(-1)]).toEqual([count, peers])
  })
})

it('any other novel message is fatal for some kinds, and otherwise rarely', () => {
  expect(withTurnover({ kinds: 1 }).after(output(10, 1, 'a'), output(20, 1, 'a'), sent(30, 2, 1, 'b'))).toEqual(['10.1 isolate 1', '30.1 isolate 2'])
  expect([0.019, 0.02].map((draw) => withTurnover({}, {}, draw).after(output(10, 1, 'a')).length)).toEqual([1, 0])
})

it('an answer is what goes back within ten network delays', () => {
  const answered = (request: SentEvent, answer: SentEvent) => withTurnover({ answers: 1 }).after(arrival(request), answer)
  expect(answered(put(9, 1, 2), sent(30, 2, 1, 'ok'))).toEqual(['30.1 isolate 2'])
  expect(answered(put(9, 1, 2), sent(31, 2, 1, 'ok'))).toEqual([])
  expect(answered(put(9, 1, 2), sent(30, 2, 3, 'ok'))).toEqual([])
  expect(answered(sent(9, 1, 2, 'vote'), sent(30, 2, 1, 'ok'))).toEqual([])
})

describe('the start', () => {
  const beats = rounds(3, (atMs) => put(atMs, 1, 3))

  it('may have a node isolated', () => {
    expect(withTurnover({ startsIsolated: true }).after()).toEqual(['0.1 isolate 2'])
    expect(withTurnover({ startsIsolated: true }, { spared: [1, 2, 3] }).after()).toEqual([])
  })

  it('may wait for heartbeats, and then isolates their receiver', () => {
    const { turnover, after } = withTurnover({ needsLeader: true, startsIsolated: true, kinds: 1 })
    expect([after(output(1, 1, 'a'), ...beats.slice(0, 2)), turnover.isActive]).toEqual([[], false])
    expect([after(...beats.slice(2)), turnover.isActive]).toEqual([['30.1 isolate 3'], true])
    expect(withTurnover({ needsLeader: true, startsIsolated: true }, { spared: [3] }).after(...beats)).toEqual([])
    expect(withTurnover({ needsLeader: true, payload: 1 }).after(...beats)).toEqual([])
  })
})

describe('an echo', () => {
  function echoing(more: Partial<Scenario> = {}, isolated: readonly number[] = [], echo = 1, request = put(9, 1, 2)) {
    const parts = withTurnover({ echo }, more as object)
    const answer = sent(10, 2, 1, 'ok')
    parts.isolated.push(...isolated)
    parts.after(arrival(request), answer)
    const count = parts.turnover.faultsFor(routeOf(answer)).length
    expect([parts.turnover.faultsFor(routeOf(answer)), count]).toEqual([[], parts.faults.length])
    return parts
  }

  it('is a copy of an answer to a payload, or the answer itself across an isolation', () => {
    expect(echoing().after()).toEqual(['0 duplicate next ok 2>1 990ms'])
    expect(echoing({}, [1]).after()).toEqual(['0 delay next ok 2>1 990ms'])
    expect(echoing({}, [], 0.5).after()).toEqual([])
    expect(echoing({}, [], 1, sent(9, 1, 2, 'vote')).after()).toEqual([])
  })

  it.each(['delay', 'duplicate'] as const)('needs more than the faults drop and %s', (kind) => {
    expect(echoing({ envelopeFaults: ['drop', kind] }).after()).toEqual([])
  })

  it('arrives once, when its receiver asks the same much later, and is then isolated', () => {
    const { after } = echoing()
    expect(after(put(90, 1, 2), put(91, 3, 2), sent(92, 1, 2, 'vote'))).toEqual(['0 duplicate next ok 2>1 990ms'])
    expect(after(put(93, 1, 2), put(200, 1, 2))).toEqual(['0 duplicate next ok 2>1 93ms', '93.1 isolate 1'])
    expect(echoing({ spared: [1] }).after(put(93, 1, 2))).toEqual(['0 duplicate next ok 2>1 93ms'])
  })
})

describe('the seeds', () => {
  const tacticsOf = (seed: number) => turnoverOf(lossy, seed)?.tactics

  it('have a turnover in 56 of 100, and never without drops or partitions', () => {
    expect(seeds(2_000).filter(tacticsOf).length / 2_000).toBeCloseTo(0.56, 1)
    expect(seeds(20).filter((seed) => turnoverOf({ ...idle, envelopeFaults: ['delay'], faults: false }, seed))).toEqual([])
  })

  it('of one style are found in their order', () => {
    const forgetful = seeds(100).filter((seed) => tacticsOf(seed)?.needsLeader === false)
    const like = seedsLike(lossy, forgetful[3]!)
    expect(forgetful.map(() => like.next().value)).toEqual(forgetful)
  })

  it('with a turnover isolate a leader, as the line of their plan does again', () => {
    const protocol: Scenario['protocol'] = (node) =>
      node.pid === 1 ? interval(20).subscribe((count) => node.outbox.next({ pid: 2, msg: { entries: [count] } })) : node.inbox
    const scenario: Scenario = { peers: 3, untilMs: 300, faults: false, envelopeFaults: true, recoveryFaults: false, protocol }
    const effects = (trace: readonly TraceEvent[]) => trace.filter((event) => !('envelope' in event))
    for (const seed of seeds(8)) {
      const { plan, trace } = runPlan(scenario, generatePlan(scenario, seed), { keepTrace: true, targetedFaults: [] })
      const isIsolated = plan.faults.some(({ fault }) => fault.type === 'isolate')
      if (tacticsOf(seed)?.payload === 1 || tacticsOf(seed) === undefined) expect(isIsolated).toBe(tacticsOf(seed) !== undefined)
      expect(effects(runPlan(scenario, parsePlan(renderPlan(plan)), { keepTrace: true }).trace)).toEqual(effects(trace))
    }
  })
})
