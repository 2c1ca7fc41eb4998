/** A passing report says which faults it has hardly tried. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { broadcast, defineTopic, listen, publish, sendTo } from '../../../../src/index.ts'
import { type Scenario, explore } from '../../../../src/testing.ts'

const Beats = defineTopic({ name: 'beats', value: z.number() })
const SHORT: Scenario = {
  peers: 2,
  untilMs: 1_000,
  strict: true,
  processFaults: true,
  protocol: ({ inbox, outbox }) =>
    rx.merge(inbox, rx.interval(200).pipe(broadcast(), sendTo(outbox))),
  checks: (world) => world.always('true', () => true),
}
const onTopic: Scenario['protocol'] = (node) =>
  rx.merge(listen(node, Beats), rx.interval(200).pipe(publish(node, Beats, 'beat')))

async function notTried(options: Partial<Scenario>, seeds = 100) {
  const scenario = { ...SHORT, ...options }
  const { report } = await explore({ scenario, seeds, progress: false, throwOnFailure: true })
  expect(report).toMatchObject({ warnings: [], hints: [] })
  return report.text.split('\n').filter((line) => line.startsWith('  not tried'))
}

describe('partitions and pauses', { tags: 'slow' }, () => {
  it.each<[Partial<Scenario>, string]>([
    [{}, 'partitions and pauses'],
    [{ untilMs: 3_000, faults: { everyMs: 20_000 } }, 'partitions and pauses'],
    [{ faults: { kinds: ['crash', 'pause'] } }, 'pauses'],
    [{ envelopeFaults: true }, 'pauses'],
    [{ peers: 3, staysDown: 1 }, 'pauses'],
    [{ peers: 3, staysDown: 1, faults: { everyMs: 20_000 } }, 'pauses'],
  ])('are named with %j', async (options, named) => {
    expect(await notTried(options)).toEqual([
      `  not tried ${named}, in nearly all seeds: set faults.everyMs to a tenth of untilMs`,
    ])
  })

  it.each<Partial<Scenario>>([
    { faults: { everyMs: 100 } },
    { untilMs: 4_000 },
    { untilMs: 300, faults: { everyMs: 30 } },
    { faults: { kinds: ['crash'] } },
    { peers: 1, faults: { everyMs: 100 }, protocol: () => rx.interval(200) },
    { spared: [1, 2], faults: { everyMs: 100 } },
    { faults: false, processFaults: false, envelopeFaults: true },
  ])('are not named with %j', async (options) => {
    expect(await notTried(options)).toEqual([])
  })

  it('get other advice if faults already come at the advised rate', async () => {
    const options = { peers: 3, staysDown: 1, recoveryMs: 950, faults: { everyMs: 100 } }
    expect(await notTried(options)).toEqual([
      expect.stringMatching(/not tried pauses.*leave more of untilMs before recoveryMs/),
    ])
  })

  it.each([
    [4, 1],
    [5, 0],
  ])('at the advised rate, %i seeds of 200 with a pause give %i lines', async (last, lines) => {
    const checks: Scenario['checks'] = (world) => {
      world.always('true', () => true)
      if (world.seed <= last) world.at(100, () => world.pause(1))
    }
    const faults = { everyMs: 100, kinds: ['pause'] } as const
    expect(await notTried({ checks, faults, recoveryMs: 1_000 }, 200)).toHaveLength(lines)
  })

  it('are named without the pauses, if the checks pause a node', async () => {
    const checks: Scenario['checks'] = (world) => {
      world.always('true', () => true)
      world.at(100, () => world.pause(1))
      world.at(110, () => world.resume(1))
    }
    expect(await notTried({ checks })).toEqual([
      expect.stringContaining('not tried partitions, in nearly all seeds'),
    ])
  })

  it('are not judged by fewer than 100 seeds', async () => {
    expect(await notTried({}, 99)).toEqual([])
  })

  it('are not named after a failure', async () => {
    const checks: Scenario['checks'] = (world) => world.always('early', () => world.seed <= 100)
    const scenario = { ...SHORT, checks }
    const { report, failure } = await explore({ scenario, shrink: false, progress: false, throwOnFailure: false })
    expect(failure?.seed).toBe(101)
    expect(report.text).not.toContain('not tried')
  })
})

describe('envelopeFaults', { tags: 'slow' }, () => {
  const options = { envelopeFaults: true, faults: { everyMs: 100 } }

  it('are named on a protocol that uses only topics', async () => {
    expect(await notTried({ ...options, protocol: onTopic })).toEqual([
      expect.stringContaining('not tried envelopeFaults, which hit no message'),
    ])
  })

  it('make no partition there with their isolations', async () => {
    const lines = await notTried({ envelopeFaults: true, protocol: onTopic })
    expect(lines).toContainEqual(expect.stringContaining('not tried partitions and pauses'))
  })

  it('are not named once the protocol also sends envelopes', async () => {
    const protocol: Scenario['protocol'] = (...args) =>
      rx.merge(onTopic(...args), SHORT.protocol(...args))
    expect(await notTried({ ...options, protocol })).toEqual([])
  })
})
