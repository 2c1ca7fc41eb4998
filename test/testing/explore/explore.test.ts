/** A search from its seeds to its failure. */
import { describe, expect, it } from 'vitest'
import { explore } from '../../../src/testing/explore/explore.ts'
import { replay } from '../../../src/testing/explore/replay.ts'
import type { Scenario } from '../../../src/testing/explore/scenario.ts'
import { ignoreElements, interval, mergeWith, takeUntil, tap } from 'rxjs'
import { RELAY } from './relay.ts'

describe('explore', () => {
  it('says how far it has shrunk a failure, and how to replay it', async () => {
    const commands = () => [1, 3].map((value) => ({ atMs: 10 * value, pid: 1, name: 'send', args: { value, text: "'" } }))
    const scenario = { ...RELAY, faults: false, conditions: { delay: { kind: 'fixed', ms: 1 } }, commands } as const
    const { failure } = await explore({ scenario, shrink: { runs: 12, seeds: 0, small: 0 }, progress: false, throwOnFailure: false })
    expect(failure?.shrunk).toStrictEqual({ events: 2, faults: 0, commands: 1, sends: 1, timers: 0 })
    expect(`${failure}`.split('\n')[1]).toBe('seed 1, shrunk from 4 events to 2: 0 faults, 1 command, 1 send, 0 timers')
    const { seed, untilMs } = failure!.plan
    expect(failure?.replay).toBe(String.raw`replay('seed ${seed}; peers 2; until ${untilMs}; 0 command 1 send {"value":3,"text":"\'"}', scenario)`)
  })

  it('does not call a longer run shrunk', async () => {
    // Without its command, which stops the ticks, the same check fails after more events.
    const scenario: Scenario = {
      peers: 2,
      untilMs: 1_000,
      faults: false,
      commands: () => [{ atMs: 150, pid: 1, name: 'stop' }],
      protocol: (node, { scheduler }, commands) =>
        interval(100, scheduler).pipe(
          takeUntil(commands),
          tap(() => node.outbox.next({ pid: 3 - node.pid, msg: 'tick' })),
          mergeWith(node.inbox),
          ignoreElements(),
        ),
      checks: (world) => world.eventually('it ends', 900, () => false),
    }
    const { failure } = await explore({ scenario, shrink: { runs: 3, seeds: 0, small: 0 }, progress: false, throwOnFailure: false })
    const { found, whole } = failure!
    expect(whole.events).toBeGreaterThan(found.events)
    expect(`${failure}`).toContain(`simplified into a longer run, from ${found.events} events to ${whole.events}: `)
  })

  it('shows a failure as found, if shrinking is off', async () => {
    const { failure } = await explore({ scenario: RELAY, shrink: false, progress: false, throwOnFailure: false })
    expect(failure?.runs).toBe(0)
    expect(failure?.shrunk).toEqual(failure?.found)
    expect(failure?.whole).toEqual(failure?.found)
    expect(failure?.plan.seed).toBe(failure?.seed)
    expect(`${failure}`).toContain(`seed ${failure?.seed}, not shrunk: `)
    expect(() => replay(/'(.*)'/.exec(failure?.replay ?? '')?.[1] ?? '', RELAY)).toThrow(
      '3 is never output',
    )
  })

  it('rejects invalid options', async () => {
    const given = (options: object): Promise<unknown> =>
      explore({ scenario: RELAY, progress: false, throwOnFailure: false, ...options })
    await expect(given({ seeds: 0 })).rejects.toThrow('seeds: expected an integer of at least 1')
    await expect(given({ cores: 1.5 })).rejects.toThrow('cores: expected an integer of at least 1')
    await expect(given({ firstSeed: NaN })).rejects.toThrow('firstSeed: expected an integer')
    await expect(given({ scenario: './trials.js' })).rejects.toThrow(
      `new URL('./trials.js', import.meta.url)), got "./trials.js"`,
    )
  })

  it('starts at firstSeed, and runs all seeds if none fails', async () => {
    const healthy: Scenario = { ...RELAY, checks: (world) => world.always('true', () => true) }
    const lines: string[] = []
    const found = await explore({
      scenario: healthy,
      firstSeed: 100,
      seeds: 20,
      progress: (line) => lines.push(line),
      throwOnFailure: false,
    })
    expect(found).toMatchObject({ seeds: 20 })
    expect(found.failure).toBeUndefined()
    expect(found.events).toBeGreaterThan(20 * found.minEvents - 1)
    expect(found.minFaults).toBeGreaterThanOrEqual(0)
  })

  it('names the plan if anything but a violation is thrown', async () => {
    const scenario = {
      ...RELAY,
      checks: () => {
        throw new Error('out of order')
      },
    }
    await expect(explore({ scenario, progress: false })).rejects.toThrow(
      /out of order \(at 0 ms, seed 1\) \(explore\.test\.ts:\d+\) \(with seed 1; peers 2; /,
    )
  })
})
