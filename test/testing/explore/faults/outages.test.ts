/** What `maxDown`, `isRecovered` and `spared` allow. */
import { describe, expect, it } from 'vitest'
import { type Scenario, explore, replay } from '../../../../src/testing.ts'
import { faultsIn, idle } from '../idle-runs.ts'
import { Subject } from 'rxjs'
import type { TraceEvent } from '../../../../src/node/recording/trace-event.ts'
import { Outages } from '../../../../src/testing/explore/faults/outages.ts'
import type { SimWorld } from '../../../../src/testing/simulation/sim-world.ts'
import { crashed, fault, output, planOf, started } from '../events.ts'

describe('outages', () => {
  /** Returns a function that says which of some faults may happen after these events. */
  function after(more: Partial<Scenario>, ...events: readonly TraceEvent[]) {
    const trace = new Subject<TraceEvent>()
    const outages = new Outages({ trace } as unknown as SimWorld, { ...idle, ...more })
    for (const event of events) trace.next(event)
    return (...texts: string[]) => texts.filter((text) => outages.allows(planOf(`0 ${text}`).faults[0]!.fault))
  }
  const ofNode = (pid: number) => ['crash #', 'power-off #', 'disk # fail', 'disk # stall', 'pause #', 'skew # x2 +0ms'].map((text) => text.replace('#', `${pid}`))

  it('hit no spared node, but its paths', () => {
    expect(after({ spared: [2] })(...ofNode(2), 'cut 1>2', 'restart 2', ...ofNode(1))).toEqual(['cut 1>2', 'restart 2', ...ofNode(1)])
  })

  it('end no further process once maxDown are down', () => {
    const allowed = after({ maxDown: 1 }, fault(1, 'crash 1'), crashed(1, 1))
    expect(allowed(...ofNode(2))).toEqual(ofNode(2).slice(3))
    expect(allowed(...ofNode(1))).toEqual(ofNode(1))
  })

  it('begin with a failed disk', () => {
    expect(after({ maxDown: 1 })('crash 3', 'disk 1 fail', 'crash 2', 'crash 1')).toEqual(['crash 3', 'disk 1 fail', 'crash 1'])
  })

  const isRecovered = ({ type }: TraceEvent) => type === 'output'
  const [down, up, recovery] = [crashed(1, 1), started(1, 1), output(1, 1, 0)]

  it.each<[string, Partial<Scenario>, TraceEvent[], boolean]>([
    ['a start', {}, [down, up], true],
    ['the start of another node', {}, [down, started(1, 2)], false],
    ['a start without a recovery', { isRecovered }, [down, up], false],
    ['a recovery', { isRecovered }, [down, up, recovery], true],
    ['a recovery without a start', { isRecovered }, [down, recovery], false],
    ['a recovery after a second crash', { isRecovered }, [down, up, down, recovery], false],
  ])('after %s', (_, more, events, isOver) => {
    expect(after({ maxDown: 1, ...more }, ...events)('crash 3')).toEqual(isOver ? ['crash 3'] : [])
  })

  it('are limited in a replay, too', () => {
    const { trace } = replay('seed 1; peers 3; until 9; 1 crash 1; 2 crash 2; 3 restart 1; 4 crash 3; 5 pause 2', { ...idle, maxDown: 1, spared: [3] })
    expect(faultsIn(trace)).toEqual(['crash 1', 'restart 1', 'pause 2'])
  })

  it.each([
    [{ spared: [9] }, 'there is no node 9'],
    [{ peers: [2, 4] as const, spared: [4, 5] }, 'there is no node 5, the last is 4'],
    [{ spared: [1, 0] }, 'spared: expected a list of pids'],
    [{ maxDown: -1 }, 'maxDown'],
    [{ isRecovered: () => true }, 'no effect without maxDown'],
  ])('refuse %o', async (fields, message) => {
    await expect(explore({ scenario: { ...idle, ...fields } })).rejects.toThrow(message)
  })
})
