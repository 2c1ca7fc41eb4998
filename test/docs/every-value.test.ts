/** The check of "Check that every node gets every value", on right and broken protocols. */
import { broadcast, sendTo } from 'rx-cluster'
import { type Scenario, explore } from 'rx-cluster/testing'
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { importSample, sampleOf } from './samples.ts'

type Checks = Pick<Scenario, 'checks'>
const recipe = sampleOf('docs/testing/searches.md', 'haveAll')
const { checks } = await importSample<Checks>(`export ${recipe}`)

/** Saves each new value, and sends all of its values at each tick. */
function gossip(ticks: rx.Observable<unknown>): Scenario['protocol'] {
  return ({ inbox, outbox }, { storage }, commands) => {
    const heard = inbox.pipe(rx.mergeMap(({ msg }) => msg as string[]))
    const values = rx.merge([...storage.keys()], heard, commands.pipe(rx.map(({ name }) => name)))
    const sending = ticks.pipe(rx.map(() => [...storage.keys()]))
    return rx.merge(
      values.pipe(
        rx.distinct(),
        rx.tap((value) => storage.set(value, true)),
      ),
      sending.pipe(broadcast(), sendTo(outbox)),
    )
  }
}

async function failedCheck(changes: Partial<Scenario>, atMs = 50, seeds = 5) {
  const scenario: Scenario = {
    peers: 3,
    untilMs: 3_000,
    faults: { everyMs: 300 },
    commands: () => [{ atMs, pid: 1, name: 'tea' }],
    protocol: gossip(rx.NEVER),
    checks,
    ...changes,
  }
  const { failure } = await explore({ scenario, seeds, shrink: false, progress: () => {}, throwOnFailure: false })
  return failure?.violation.check
}

describe('the check that every node gets every value', { tags: 'slow' }, () => {
  it.each([240, 3_000])('passes gossip in runs of %i ms', async (untilMs) => {
    const protocol = gossip(rx.interval(200))
    expect(await failedCheck({ protocol, untilMs }, 50, 20)).toBeUndefined()
  })

  it('fails if a node keeps a value to itself', async () => {
    expect(await failedCheck({})).toBe('every value')
  })

  it('fails for that in a short run too', async () => {
    expect(await failedCheck({ untilMs: 240 })).toBe('every value')
  })

  it('fails for a value that appears after the last fault', async () => {
    expect(await failedCheck({}, 2_500)).toBe('every value')
  })

  it('fails if no node emits a value', async () => {
    const protocol: Scenario['protocol'] = ({ inbox }, _local, commands) =>
      rx.merge(inbox, commands).pipe(rx.ignoreElements())
    expect(await failedCheck({ protocol })).toBe('a value')
  })
})
