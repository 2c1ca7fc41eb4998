/** `faults -- hosts`: its audit, and its shortest run. */
import { execFileSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { audit } from '../hosts/audit.js'
import { start } from './run.ts'

it('finds what is lost, doubled, reordered or misreported', () => {
  const empty = {
    sent: 0,
    received: [],
    dead: [],
    inFlight: {},
    handled: [],
    answered: [],
    written: [],
    problems: [],
  }
  const sender = {
    ...empty,
    name: 'a',
    pid: 1,
    sent: 5,
    inFlight: { 2: 1 },
    dead: [[2, 0, 'not-delivered']],
    written: ['w'],
  }
  const receiver = {
    ...empty,
    name: 'b',
    pid: 2,
    received: [0, 2, 1, 1].map((n) => ['a', n]),
    handled: ['c', 'c'],
  }
  expect(audit([sender, receiver] as never, []).problems).toEqual([
    'envelope 0 of a is "not-delivered", but 2 has it',
    '1 envelopes are lost',
    '1 envelopes are duplicated',
    '1 envelopes are reordered',
    '1 calls ran twice',
    '1 acknowledged writes are lost',
  ])
})

it('loses nothing when a host on NATS is replaced, and leaves no namespace', async ({ skip }) => {
  const run = start(
    'hosts --transport nats --fault replace --times report --limit 40 --json'.split(' '),
  )
  const result = JSON.parse((await run.ended).out)
  if (result.skipped) skip(result.skipped)
  expect(result).toMatchObject({ ok: true, lost: 0, dead: 0 })
  expect(execFileSync('ip', ['netns', 'list'], { encoding: 'utf8' })).not.toContain(
    `rxc-${run.child.pid}-`,
  )
})
