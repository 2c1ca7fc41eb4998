/** Runs without a fault; `npm run applications -- --only calm` searches hundreds. */
// @module-tag simulation
import { expect, it } from 'vitest'
import { drawCalmPlan } from './plan.js'
import { runPlan } from './run-plan.js'

const withoutWaits = (seed: number) => ({ ...drawCalmPlan(seed), hasWaits: undefined })

it.each([
  [2, 'a burst with retain: 100'],
  [7, 'a burst with retain: 1'],
  [51, 'a close beside a slow listener'],
  [82, 'a close of Socket.IO beside a slow listener'],
  [123, 'first messages on two topics of a bus'],
  [322, 'a publisher that closes before it answers a new listener'],
  [358, 'a listener that opens while its publisher closes'],
  [583, 'a script that begins to close before a busy listener has connected'],
])('the calm run of seed %i loses nothing: %s', async (seed) => {
  const { history, symptoms } = await runPlan(withoutWaits(seed))
  expect([...symptoms.keys()]).toEqual([])
  expect(history.processes.length).toBeGreaterThan(2)
})

it('a new listener does not wait for the answer of a publisher that has closed', async () => {
  const { history } = await runPlan(withoutWaits(322))
  const { listeners } = history as unknown as { listeners: { startMs: number; readyMs: number }[] }
  expect(listeners.filter(({ startMs, readyMs }) => readyMs > startMs + 4_000)).toEqual([])
})

it('after each true of whenPublished, the listeners have every message', async () => {
  const results = []
  for (let seed = 1; seed <= 16; seed++) {
    const { history, symptoms } = await runPlan({ ...drawCalmPlan(seed), hasWaits: true })
    expect([...symptoms.keys()]).toEqual([])
    const { waits } = history as unknown as { waits: { isTrue: boolean }[] }
    results.push(...waits.map(({ isTrue }) => isTrue))
  }
  expect(results.filter(Boolean).length).toBeGreaterThan(10)
})
