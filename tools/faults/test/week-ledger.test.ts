/** The ledger of `faults -- week` finds what it is meant to find. */
import { expect, it } from 'vitest'
// @ts-ignore The scenarios are JavaScript without declarations.
import { Ledger } from '../week/ledger.js'

const WRITE = { key: 1, value: 7 }

// Instance a makes the operations 1 and 2. In `heard`, b2 means that b has got the second.
it.each([
  ['topic', 'a1 a2 b1 b2', {}, undefined, {}, false],
  ['topic', 'a1 a2 b2', { kills: true }, undefined, { 'topic lost': 1 }, true],
  ['broadcast', 'a1 a2 b2 b1', {}, undefined, { 'broadcast reordered': 1 }, true],
  ['event', 'a1 b1 b2', {}, undefined, { 'event repeated': 1 }, true],
  ['event', 'b2 b1', {}, undefined, { 'event reordered': 1 }, false],
  ['event', 'b1', {}, undefined, { 'event lost': 1 }, true],
  ['event', 'b1', { kills: true }, undefined, { 'event lost': 1 }, false],
  ['topic', 'a1 a2 b2', {}, undefined, { 'topic lost': 1 }, true],
  ['topic', 'a2 b1 b2', {}, undefined, { 'topic lost': 1 }, true],
  ['topic', 'a1 a2 b2 b1', {}, undefined, { 'topic reordered': 1 }, true],
  ['reading', 'a1 a2 b2 b1', {}, undefined, {}, false],
  ['reading', 'a1 a2 b2', {}, undefined, { 'reading lost': 1 }, true],
  ['reading', 'a1 a2 b1 b2 b2', {}, undefined, { 'reading repeated': 1 }, true],
  ['fetchSockets', '', { troubled: { fromMs: 0, toMs: 1 } }, ['a'], { 'fetchSockets incomplete in a calm phase': 2 }, true],
  ['fetchSockets', '', { woken: { name: 'a', atMs: 10_000 } }, ['a'], { 'fetchSockets incomplete after waking': 2 }, true],
  ['fetchSockets', '', { woken: { name: 'a', atMs: 10_001 } }, ['a'], { 'fetchSockets incomplete': 2 }, false],
  ['fetchSockets', '', { woken: { name: 'b', atMs: 10_000 } }, ['a'], { 'fetchSockets incomplete': 2 }, false],
  ['update', '', {}, WRITE, { 'update undone': 1 }, true],
  ['fetchSockets', '', {}, ['a'], { 'fetchSockets incomplete': 2 }, false],
  ['emitWithAck', '', { needsWholeAnswers: true }, ['a'], { 'emitWithAck incomplete': 2 }, true],
] as const)('%s, heard as "%s" with %j', (kind, heard, period, result, symptoms, fails) => {
  const ledger = new Ledger()
  ledger.periods.push({ name: 'day', fromMs: 0, kills: false, needsWholeAnswers: false, ...period })
  for (const name of 'ab') ledger.lives.set(name, { fromMs: 0, toMs: Infinity, isKilled: false })
  for (const number of [1, 2]) {
    ledger.begun({ id: `${number}`, kind, sender: 'a', number, atMs: 10_000 })
    ledger.ended({ id: `${number}`, result })
  }
  for (const [receiver, id] of heard.match(/\w+/g) ?? []) ledger.heard(receiver!, id!)
  const { rows, problems } = ledger.audit()
  expect([rows[0]!.symptoms, problems.length > 0]).toEqual([symptoms, fails])
})

it.each([
  ['before the fault', 2_999, ['day: call failed in a calm phase (1)']],
  ['at the fault', 3_000, []],
  ['at the end of the recovery', 30_000, []],
  ['after the recovery', 30_001, ['day: call failed in a calm phase (1)']],
])('a call that fails %s, at %i ms, has the problems %j', (_, endedMs, problems) => {
  const ledger = new Ledger()
  const troubled = { fromMs: 3_000, toMs: 30_000 }
  ledger.periods.push({ name: 'day', fromMs: 0, kills: false, needsWholeAnswers: false, troubled })
  for (const number of [1, 2]) ledger.begun({ id: `${number}`, kind: 'call', sender: 'a', number, atMs: 1_000 })
  ledger.ended({ id: '1', endedMs, result: 'reply' })
  ledger.ended({ id: '2', endedMs, error: 'timeout' })
  expect(ledger.audit().problems).toEqual(problems)
})

const RUNNING = { toMs: Infinity, isKilled: false }

// Instance a writes at 10 s, and the cache of instance b does not show that write.
it.each([
  ['once the invalidation is overdue', [12_000], RUNNING, 1],
  ['once, however often it is compared', [12_000, 30_000], RUNNING, 1],
  ['not while the invalidation may be in flight', [11_999], RUNNING, 0],
  ['at a later comparison, if the first was too early', [11_999, 30_000], RUNNING, 1],
  ['not if the writer was killed at once', [30_000], { toMs: 11_999, isKilled: true }, 0],
  ['if the writer was killed later', [30_000], { toMs: 12_000, isKilled: true }, 1],
  ['if the writer has closed its node at once', [30_000], { toMs: 10_001, isKilled: false }, 1],
])('a cache entry counts as stale %s', (_, comparedMs, life, count) => {
  const ledger = new Ledger()
  ledger.periods.push({ name: 'day', fromMs: 0, kills: true, needsWholeAnswers: false })
  ledger.lives.set('a', { fromMs: 0, ...life })
  ledger.begun({ id: '1', kind: 'write', sender: 'a', number: 1, atMs: 10_000 })
  ledger.ended({ id: '1', result: undefined })
  for (const atMs of comparedMs) ledger.compared('b', ['1'], atMs)
  expect(ledger.audit().problems).toEqual(count === 0 ? [] : [`day: write stale (${count})`])
})
