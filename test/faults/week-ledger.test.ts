/** The ledger of `faults -- week` finds what it is meant to find. */
import { expect, it } from 'vitest'
// @ts-ignore The scenarios are JavaScript without declarations.
import { Ledger } from '../../faults/week/ledger.js'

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
  ['topic', 'a1 a2 b2', { unprotected: ['a'] }, undefined, { 'topic lost': 1 }, false],
  ['topic', 'a1 a2 b2', { unprotected: ['b'] }, undefined, { 'topic lost': 1 }, false],
  ['topic', 'a1 a2 b2', { unprotected: ['c'] }, undefined, { 'topic lost': 1 }, true],
  ['topic', 'a2 b1 b2', { unprotected: ['a'] }, undefined, { 'topic lost': 1 }, true],
  ['topic', 'a1 a2 b2 b1', { unprotected: ['b'] }, undefined, { 'topic reordered': 1 }, true],
  ['event', 'b1', { unprotected: ['b'] }, undefined, { 'event lost': 1 }, false],
  ['event', 'b1', { unprotected: ['c'] }, undefined, { 'event lost': 1 }, true],
  ['update', '', {}, WRITE, { 'update undone': 1 }, true],
  ['fetchSockets', '', {}, ['a'], { 'fetchSockets incomplete': 2 }, false],
  ['emitWithAck', '', { needsWholeAnswers: true }, ['a'], { 'emitWithAck incomplete': 2 }, true],
] as const)('%s, heard as "%s" with %j', (kind, heard, period, result, symptoms, fails) => {
  const ledger = new Ledger()
  ledger.periods.push({ name: 'day', fromMs: 0, kills: false, needsWholeAnswers: false, unprotected: [], ...period })
  for (const name of 'ab') ledger.lives.set(name, { fromMs: 0, toMs: Infinity, isKilled: false, service: name, calls: 'b' })
  for (const number of [1, 2]) {
    ledger.begun({ id: `${number}`, kind, sender: 'a', number, atMs: 10_000 })
    ledger.ended({ id: `${number}`, result })
  }
  for (const [receiver, id] of heard.match(/\w+/g) ?? []) ledger.heard(receiver!, id!)
  const { rows, problems } = ledger.audit()
  expect([rows[0]!.symptoms, problems.length > 0]).toEqual([symptoms, fails])
})
