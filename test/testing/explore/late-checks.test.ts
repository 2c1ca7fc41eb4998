/** A check that begins too late to be decided fails its test. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { broadcast, sendTo } from '../../../src/index.ts'
import { type Scenario, type World, explore, replay } from '../../../src/testing.ts'
import { answersEveryCall, recordCalls, simulate, simulateAsync } from '../../../src/testing.ts'
import { takeUnexpectedWarnings as takeWarnings } from '../../support/warnings.ts'

const UNTIL_MS = 500
/** Its last envelopes are under way as the run ends, so the nodes take a while to close. */
const BEATING: Scenario = {
  peers: 2,
  untilMs: UNTIL_MS,
  faults: false,
  conditions: { delay: { kind: 'fixed', ms: 20 } },
  protocol: ({ inbox, outbox }) =>
    rx.merge(inbox, rx.interval(10).pipe(broadcast(), sendTo(outbox))),
}
const stuck = (world: World) => () => world.eventually('progress', 1_000, () => false)

async function search(checks: Scenario['checks'], changes: Partial<Scenario> = {}) {
  const scenario = { ...BEATING, checks, ...changes }
  const { failure, report } = await explore({ scenario, seeds: 3, shrink: false, progress() {}, throwOnFailure: false })
  return { failed: failure?.violation.check, warnings: report.warnings }
}

describe('a function of world.at that is due while the nodes close', () => {
  it('runs, and fails its search', async () => {
    let calls = 0
    const { failed, warnings } = await search((world) => world.at(UNTIL_MS + 1, () => calls++))
    expect(calls).toBeGreaterThanOrEqual(3)
    expect(failed).toBe('world.at never ran')
    expect(warnings).toEqual([
      {
        name: 'world.at never ran',
        problem: expect.stringMatching(/501 ms.*late-checks\.test\.ts:\d+/),
        remedy: expect.stringContaining('raise untilMs'),
      },
    ])
  })

  it('gets no warning if another seed begins it in time', async () => {
    const result = await search((world) => world.at(UNTIL_MS + world.seed - 2, () => {}))
    expect(result).toEqual({ failed: undefined, warnings: [] })
  })

  it('still fails a saved plan', () => {
    const checks = (world: World) => world.at(501, () => world.always('late', () => false))
    expect(() => replay('seed 1; peers 2; until 500', { ...BEATING, checks })).toThrow('late')
  })

  it('fails a single simulation too', () => {
    const { conditions, protocol } = BEATING
    const run = (...allow: string[]) => () =>
      simulate({ peers: 2, conditions, protocol, strict: { allow } }, (world) => {
        world.at(UNTIL_MS + 1, stuck(world))
        world.run(UNTIL_MS)
      })
    expect(run()).toThrow(/^world\.at never ran.*let the run last longer/s)
    expect(run('world.at never ran')).toThrow(/^world\.eventually began too late/)
  })
})

describe.each([false, true])('a search with async: %s', (async) => {
  it('decides a check that begins at untilMs', async () => {
    const { failed } = await search((world) => world.at(UNTIL_MS, stuck(world)), { async })
    expect(failed).toBe('progress')
  })
})

it('an eventually that a timer begins while the nodes close gets a warning, even if it holds', async () => {
  const { warnings } = await search((world) => {
    rx.timer(UNTIL_MS + 1).subscribe(() => world.eventually('progress', 1_000, () => true))
  })
  expect(warnings).toEqual([
    {
      name: 'world.eventually began too late',
      problem: expect.stringMatching(/"progress" \(late-checks\.test\.ts:\d+\)/),
      remedy: expect.stringContaining('raise untilMs'),
    },
  ])
})

it('a helper that wraps eventually does not hide a late call behind an early one', async () => {
  const { warnings } = await search((world) => {
    const soon = (name: string) => world.eventually(name, 1_000, () => true)
    world.at(100, () => soon('early'))
    rx.timer(UNTIL_MS + 1).subscribe(() => soon('late'))
  })
  expect(warnings).toEqual([expect.objectContaining({ problem: expect.stringContaining('"late"') })])
})

it('answersEveryCall gets no warning for a call at the last moment', async () => {
  const protocol = () => rx.interval(1_000).pipe(recordCalls(() => rx.timer(5)))
  const changes = { async: true, untilMs: 2_000, protocol }
  const result = await search((world, plan) => answersEveryCall(world, plan), changes)
  expect(result).toEqual({ failed: undefined, warnings: [] })
})

describe('an eventually that begins while the run waits for another', () => {
  /** The first check holds at 900 ms, and the run ends by its deadline at 1,000 ms. */
  const twoChecks = (second: (world: World) => boolean) => (world: World) => {
    world.eventually('progress', 1_000, () => world.nowMs >= 900)
    world.at(900, () => {})
    world.at(800, () => world.eventually('progress', 10_000, second))
  }

  it('gets a warning in an async search', async () => {
    const checks = twoChecks(() => false)
    expect(await search(checks, { async: true })).toEqual({
      failed: 'world.eventually began too late',
      warnings: [expect.objectContaining({ name: 'world.eventually began too late' })],
    })
  })

  it('gets none if it holds in another seed', async () => {
    const checks = twoChecks(({ seed }) => seed === 2)
    expect(await search(checks, { async: true })).toEqual({ failed: undefined, warnings: [] })
  })

  it.each([simulate, simulateAsync])('gets a warning in %o', async (run) => {
    const body = twoChecks(() => false)
    await expect(async () => run({ peers: 1 }, body)).rejects.toThrow(/^world\.eventually began too late/)
  })

  it.each([simulate, simulateAsync])('gets none as the last of a series in %o', async (run) => {
    await run({ peers: 1 }, (world) => {
      rx.interval(10).subscribe((tick) => {
        const dueMs = world.nowMs + 20
        world.eventually(`tick ${tick}`, 100, () => world.nowMs >= dueMs)
      })
      world.run(200)
    })
    expect(takeWarnings()).toEqual([])
  })
})

it('an eventually that the condition of another one adds is evaluated', () => {
  const body = (world: World) => {
    world.eventually('elected', 1_000, () => {
      if (world.nowMs < 10) return false
      stuck(world)()
      return true
    })
    world.at(10, () => {})
    world.run(2_000)
  }
  expect(() => simulate({ peers: 1 }, body)).toThrow('progress: did not become true')
})
