/** Searches for the bugs that real processes show, and the lines that they end with. */
// @module-tag simulation
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { type Scenario, explore, renderPlan, replayAsync } from '../../../../src/testing.ts'
import { PROCESS_BUGS, proposals } from '../../../scenarios/planted/processes.ts'

const progress = () => {}

/** Expects a failure whose line fails with the bug, and passes without it. */
async function expectFound(wrong: Scenario, correct: Scenario, firstSeed = 1) {
  const { failure } = await explore({ scenario: wrong, firstSeed, shrink: { runs: 120, small: 10, seeds: 3 }, progress, throwOnFailure: false })
  const line = renderPlan(failure!.plan)
  await expect(replayAsync(line, wrong)).rejects.toMatchObject({ violation: failure!.violation })
  await replayAsync(line, correct)
  return failure!
}

describe.each(Object.entries(PROCESS_BUGS))('%s', (_, { wrong, correct }) => {
  it('is found', () => expectFound(wrong, correct))

  it('passes once it is fixed', async () => {
    await explore({ scenario: correct, seeds: 60, progress, throwOnFailure: true })
  })
})

it.each<Partial<Scenario>>([{ async: true }, { envelopeFaults: ['delay'] }])('a cut broadcast is found and drawn with %j', async (more) => {
  const { wrong, correct } = PROCESS_BUGS['a broadcast that is never relayed']
  const faults = { kinds: ['crash'] } as const
  const failure = await expectFound({ ...wrong, ...more, faults }, { ...correct, ...more })
  expect(`${failure}`).toMatch(/= crash \d losing \d\n/)
})

describe('a failed eventually', () => {
  it.each([600, 2_000, 12_000])('keeps the commands that it waits %i ms for', async (withinMs) => {
    const calm = { faults: false, conditions: { delay: { kind: 'fixed', ms: 1 } } } as const
    const failure = await expectFound({ ...proposals('proposal', withinMs), ...calm }, proposals('start', withinMs))
    expect(failure.plan.commands.map(({ atMs }) => atMs < 100)).toEqual([true, true, true])
  })

  /** Node 1 has work for a second, and must take it up again after a restart. */
  const worker = (isResumed: boolean): Scenario => ({
    peers: 2,
    untilMs: 30_000,
    faults: { kinds: ['crash'], durationMs: 50 },
    protocol: ({ pid }, { restarts }) => (pid === 1 && (restarts === 0 || isResumed) ? rx.timer(1_000) : rx.NEVER),
    checks(world) {
      let isDone = false
      world.trace.subscribe(({ type }) => (isDone ||= type === 'output'))
      world.eventually('done', 15_000, () => isDone)
    },
  })

  /** Crashes may lose the commands `work`. Node 1 must answer `go`, which follows the healing. */
  const obeying = (obeysAfterRestart: boolean): Scenario => ({
    peers: 2,
    untilMs: 3_000,
    spared: [2],
    faults: { kinds: ['crash'], everyMs: 500 },
    commands: (random, { healedMs = 0 }) => [
      ...[1, 2, 3, 4].map(() => ({ pid: 1, atMs: random() * healedMs, name: 'work' })),
      { pid: 1, atMs: healedMs + 100, name: 'go' },
    ],
    protocol: (_, { restarts }, commands) => commands.pipe(rx.filter(({ name }) => name === 'go' && (obeysAfterRestart || restarts === 0))),
    checks(world, { healedMs = 0 }) {
      let isDone = false
      world.trace.subscribe(({ type }) => (isDone ||= type === 'output'))
      world.at(healedMs, () => world.eventually('done', 900, () => isDone))
    },
  })

  it.each([1, 10, 20, 30, 40, 50])('loses no other command than the found run did, from seed %i', async (seed) => {
    await expectFound(obeying(false), obeying(true), seed)
  })

  it('keeps the end of a fault if its deadline comes before the recovery', () => expectFound(worker(false), worker(true)))
})
