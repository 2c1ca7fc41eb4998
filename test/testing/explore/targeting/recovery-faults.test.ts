/** What `recoveryFaults` does to a run, and which limits of a scenario it keeps. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { BROADCAST } from '../../../../src/index.ts'
import {
  type Scenario,
  type TraceEvent,
  parsePlan,
  renderPlan,
} from '../../../../src/testing.ts'
import { recoveryStyleOf } from '../../../../src/testing/explore/targeting/recovery-style.ts'
import { seedsLike } from '../../../../src/testing/explore/targeting/turnover-tactics.ts'
import { checkScenario } from '../../../../src/testing/explore/search/check-scenario.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { targetedRun, seeds } from './targeted-runs.ts'
import { runPlan } from '../run-plan.ts'

const RECOVERY_MS = 150

// Node 1 asks once, and the others answer.
const scenario: Scenario = {
  peers: 3,
  untilMs: 1_100,
  recoveryMs: 100,
  processFaults: false,
  envelopeFaults: true,
  recoveryFaults: true,
  isRecovered: ({ type }) => type === 'output',
  commands: () => [{ atMs: 500, pid: 1, name: 'ask' }],
  protocol({ inbox, outbox }, _local, commands) {
    commands.subscribe(() => outbox.next({ pid: BROADCAST, msg: 'ask' }))
    inbox.subscribe(({ pid, msg }) => msg === 'ask' && outbox.next({ pid, msg: 'answer' }))
    return rx.timer(RECOVERY_MS)
  },
}

function seedsOf(style: string | undefined, of: Scenario): number[] {
  return seeds(80).filter((seed) => recoveryStyleOf(of, seed) === style)
}

function runsWith(options: Partial<Scenario>) {
  const changed = { ...scenario, ...options }
  return seedsOf('stragglers', changed).map((seed) => targetedRun(changed, seed))
}

/** Lists the arrivals, crashes and recoveries between the question and the healing. */
function storyOf({ trace }: { trace: readonly TraceEvent[] }): string {
  const steps = trace.flatMap((event) => {
    if (event.atMs < 500 || event.atMs >= 1_000) return []
    if (event.type === 'received') return `${event.pid} gets ${event.msg}`
    if (event.type === 'crashed') return `${event.pid} crashes`
    return event.type === 'output' ? `${event.pid} recovers` : []
  })
  return steps.join(', ')
}

describe('a held message', () => {
  it.each([
    ['its sender', /^1 crashes, 1 recovers, . gets ask/],
    [
      'a node that has answered another copy',
      /^(.) gets ask, 1 gets answer, \1 crashes, \1 recovers, . gets ask/,
    ],
    [
      'a witness, and reaches the first victim',
      /^1 crashes, 1 recovers, (.) gets ask, \1 crashes, \1 recovers, 1 gets answer/,
    ],
  ])('outlasts the recovery of %s', (_, story) => {
    expect(runsWith({}).map(storyOf)).toContainEqual(expect.stringMatching(story))
  })

  it('waits only for the restart without isRecovered', () => {
    const stories = runsWith({ isRecovered: undefined }).map(storyOf)
    expect(stories).toContainEqual(expect.stringMatching(/^1 crashes, . gets ask/))
  })

  it('is not held for a node that is spared', () => {
    expect(runsWith({ spared: [1, 2, 3] }).flatMap(({ plan }) => plan.faults)).toEqual([])
  })

  it('comes with no early timer or isolation unless the scenario allows them', () => {
    const runs = runsWith({ envelopeFaults: ['delay'], timingFaults: ['disk-stall'] })
    const types = runs.flatMap(({ plan }) => plan.faults.map(({ fault }) => fault.type))
    expect(new Set(types)).toEqual(new Set(['envelope', 'power-off', 'restart']))
  })

  it('arrives at the same moment in a replay', () => {
    // The search traces a delay before it knows its length.
    const isEffect = ({ type }: TraceEvent) => type !== 'fault'
    for (const { plan, trace } of runsWith({ timingFaults: true })) {
      const replayed = runPlan(scenario, parsePlan(renderPlan(plan)), { keepTrace: true })
      expect(replayed.trace.filter(isEffect)).toEqual(trace.filter(isEffect))
    }
  })
})

describe('a former leader', () => {
  const timed = {
    ...scenario,
    peers: 4,
    timingFaults: true,
    commands: () => [1, 2].map((pid) => ({ atMs: pid, pid, name: 'ask' })),
  }

  it('returns while its successor stays cut off with those that it has reached', () => {
    const lines = seedsOf('comeback', timed).map((seed) => renderPlan(generatePlan(timed, seed)))
    expect(lines.length).toBeGreaterThan(10)
    for (const line of lines)
      expect(line).toMatch(
        /timeout 1; \d+ isolate 1; .*timeout 2; \d+ isolate 2,[34]; \d+ timeout 1/,
      )
  })

  it('does not return without early timers', () => {
    expect(seedsOf('comeback', { ...timed, timingFaults: ['disk-stall'] })).toEqual([])
  })

  it('returns in each seed from which shrinking starts anew', () => {
    const comebacks = seedsOf('comeback', timed)
    const like = seedsLike(timed, comebacks[0] as number)
    expect(comebacks.map(() => like.next().value)).toEqual(comebacks)
  })
})

describe('a leader whose followers pull', () => {
  // Node 1 leads. Node 2 takes over once it has had no answer for 50 ms.
  const pulling: Scenario = {
    ...scenario,
    commands: undefined,
    protocol({ pid, inbox, outbox }) {
      let length = 0
      const pulls = inbox.pipe(rx.filter(({ msg }) => msg === 'pull'))
      if (pid === 1)
        pulls.subscribe((pull) => outbox.next({ pid: pull.pid, msg: { log: [++length] } }))
      else rx.interval(10).subscribe(() => outbox.next({ pid: 1, msg: 'pull' }))
      const silence = inbox.pipe(
        rx.debounceTime(50),
        rx.filter(() => pid === 2),
      )
      return silence.pipe(rx.tap(() => outbox.next({ pid: 3, msg: `lead-${++length}` })))
    },
  }
  const runsOf = (of: Scenario) => seedsOf('successors', of).map((seed) => targetedRun(of, seed))

  it(
    'is isolated while one lacks its entry, and then so is its successor',
    { tags: 'slow' },
    () => {
      expect(runsOf(pulling).map(({ plan }) => renderPlan(plan))).toContainEqual(
        expect.stringMatching(
          /drop next log 1>\d; .*isolate 1; [\d.]+ isolate 2; [\d.]+ isolate none/,
        ),
      )
    },
  )

  it('is left alone if it is spared', { tags: 'slow' }, () => {
    expect(runsOf({ ...pulling, spared: [1] }).flatMap(({ plan }) => plan.faults)).toEqual([])
  })

  it('is also found by flat messages, and keeps those to itself', { tags: 'slow' }, () => {
    const protocol: Scenario['protocol'] = ({ pid, inbox, outbox }) => {
      rx.interval(1).subscribe((op) => outbox.next({ pid, msg: { type: 'own', op } }))
      rx.interval(20).subscribe((op) => outbox.next({ pid: BROADCAST, msg: { type: 'add', op } }))
      return inbox
    }
    for (const { plan } of runsOf({ ...pulling, untilMs: 300, protocol, strict: { allow: ['self message'] } })) {
      expect(renderPlan(plan)).toContain('isolate')
      expect(renderPlan(plan)).not.toContain('own')
    }
  })

  it('is not attacked without drop', () => {
    expect(seedsOf('successors', { ...pulling, envelopeFaults: ['delay'] })).toEqual([])
  })

  it('meets the same faults in a replay', { tags: 'slow' }, () => {
    const isEffect = ({ type }: TraceEvent) => type !== 'fault'
    for (const { plan, trace } of runsOf(pulling)) {
      const replayed = runPlan(pulling, parsePlan(renderPlan(plan)), { keepTrace: true })
      expect(replayed.trace.filter(isEffect)).toEqual(trace.filter(isEffect))
    }
  })
})

describe('a scenario', () => {
  it.each([
    [{ recoveryFaults: ['delay'] }, /recoveryFaults.*expected/],
    [{ envelopeFaults: false }, 'no effect without envelopeFaults'],
    [{ envelopeFaults: ['drop'] }, 'no effect unless'],
    [{ faults: false }, 'no effect unless'],
    [{ maxDown: 0 }, 'no effect unless'],
  ])('is refused with %j', (options, message) => {
    expect(() => checkScenario('explore', { ...scenario, ...options } as Scenario)).toThrow(message)
  })

  it.each([
    [undefined, 0.25],
    [true, 0.75],
    [false, 0],
  ])('with recoveryFaults: %s gives the recovery styles %d of the seeds', (recoveryFaults, share) => {
    const options = { ...scenario, envelopeFaults: true, timingFaults: true, recoveryFaults }
    const styles = Array.from({ length: 2_000 }, (_, seed) => recoveryStyleOf(options, seed)).filter(Boolean)
    expect(styles.length / 2_000).toBeCloseTo(share, 1)
    expect(new Set(styles).size).toBe(share === 0 ? 0 : 3)
  })
})
