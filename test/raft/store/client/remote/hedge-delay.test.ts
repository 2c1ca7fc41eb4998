/** How long a client waits for one member. */
import { expect, it } from 'vitest'
import { HedgeDelay } from '../../../../../src/raft/store/client/remote/hedge-delay.ts'
import { ANSWER_MS, SLOW_ANSWER_MS, type StoreRequest } from '../../../../../src/raft/store/client/shared/store-requests.ts'

const READ: StoreRequest = { type: 'read', mode: 'local', queries: [] }
const write = (bytes: number): StoreRequest => ({ type: 'propose', count: 1, bytes: new Uint8Array(bytes) })
const [SMALL, LARGE] = [write(100), write(100_000)]

function waitAfter(history: readonly (readonly [StoreRequest, number | undefined])[], next: StoreRequest): number {
  const hedgeDelay = new HedgeDelay()
  for (const [request, tookMs] of history) hedgeDelay.begin(request, 0).end(tookMs)
  return hedgeDelay.begin(next, 0).waitMs
}

it.each<[string, Parameters<typeof waitAfter>[0], StoreRequest]>([
  ['at first', [], SMALL],
  ['after one slow write', [[SMALL, 5], [SMALL, 9_000]], SMALL],
  ['once a write is quick again', [[SMALL, 9_000], [SMALL, 9_000], [SMALL, 5]], SMALL],
  ['after slow reads', [[READ, 9_000], [READ, 9_000]], READ],
  ['after unanswered writes', [[SMALL, undefined], [SMALL, undefined]], SMALL],
  ['for a small write after slow large ones', [[LARGE, 9_000], [LARGE, 9_000]], SMALL],
  ['for a large write on a link that has proved wide', [[LARGE, 10]], LARGE],
])('it waits the usual time %s', (_, history, next) => {
  expect(waitAfter(history, next)).toBe(ANSWER_MS)
})

it.each<[string, Parameters<typeof waitAfter>[0], StoreRequest, number]>([
  ['two slow writes have taken', [[SMALL, 5], [SMALL, 4_000], [SMALL, 9_000]], READ, 4_000],
  ['a first large write takes over two hops at 50 kB/s', [], LARGE, 4_000],
  ['that, after a large write without an answer', [[LARGE, undefined]], LARGE, 4_000],
  ['a large write takes at the measured speed', [[LARGE, 3_000]], write(200_000), 6_000],
  ['a slow disk and a narrow link take together', [[SMALL, 4_000], [SMALL, 4_000]], LARGE, 8_000],
])('it waits somewhat longer than %s', (_, history, next, ms) => {
  expect(waitAfter(history, next)).toBeGreaterThan(ms)
  expect(waitAfter(history, next)).toBeLessThan(2 * ms)
})

it('a large write also waits for the large ones before it, and its speed counts their bytes', () => {
  const hedgeDelay = new HedgeDelay()
  const [first, second] = [hedgeDelay.begin(LARGE, 0), hedgeDelay.begin(LARGE, 0)]
  expect([second.waitMs, hedgeDelay.begin(SMALL, 0).waitMs]).toEqual([2 * first.waitMs, ANSWER_MS])
  first.end()
  second.end(16_000)
  expect(hedgeDelay.begin(LARGE, 0).waitMs).toBeCloseTo(2 * first.waitMs)
})

it('it backs off once three members were late, and always leaves time to ask another one', () => {
  const waits = [0, 1, 2, 3, 4, 9].map((timeouts) => new HedgeDelay().begin(READ, timeouts).waitMs / ANSWER_MS)
  expect(waits).toEqual([1, 1, 1, 2, 4, 4])
  expect(new HedgeDelay().begin(write(1_000_000), 9).waitMs).toBe(SLOW_ANSWER_MS / 2)
})

it('a write waits only briefly for its second member, unless the group is known to be slow', () => {
  const hedgeDelay = new HedgeDelay()
  const waits = () => [0, 1, 2].map((timeouts) => hedgeDelay.begin(SMALL, timeouts).waitMs)
  expect(waits()).toEqual([2_000, 500, 2_000])
  for (const tookMs of [2_000, 2_000]) hedgeDelay.begin(SMALL, 0).end(tookMs)
  expect(waits()).toEqual([3_000, 3_000, 3_000])
})
