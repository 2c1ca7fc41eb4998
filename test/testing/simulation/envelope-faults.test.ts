/** Faults on envelopes, written by hand. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { replyWith, request } from '../../../src/index.ts'
import { messageName } from '../../../src/testing/simulation/envelopes/message-name.ts'
import { type Protocol, parseFault, renderFault, simulate } from '../../../src/testing.ts'

/** Returns what the protocol of node 2 gets if node 1 sends these marbles. */
function received(faults: string, marbles: string, seed = 1): string {
  let text = ''
  const protocol: Protocol = (node) => node.inbox.subscribe(({ msg }) => (text += node.pid === 2 ? msg : ''))
  simulate({ seed, peers: 3, connected: true, protocol, network: faults }, (world) => {
    world.sends(1, marbles)
    world.run(1_000)
  })
  return text
}

describe('a fault on envelopes', () => {
  it.each([
    ['(drop next b 1>2)', 'acb'],
    ['(drop 2nd b 1>2)', 'abc'],
    ['(drop next b 1>3)', 'abcb'],
    ['(drop 3rd envelope *>2)', 'abb'],
    ['(duplicate next a 1>2)', 'aabcb'],
    ['(duplicate next a 1>2 20ms)', 'abcba'],
    ['(delay next a 1>2 3ms)', 'bacb'],
    ['(reorder next b 1>2)', 'acbb'],
    ['(reorder 2nd b 1>2)', 'abcb'],
    ['(drop 100% of b)', 'ac'],
    ['(drop 100% of envelopes) 3ms (heal)', 'cb'],
    ['(drop 100% of b) 4ms (drop 0% of b)', 'acb'],
    ['(crash 2 after next b 1>2)', 'ab'],
    ['(pause 2 for 50ms after next a 1>2)', 'abcb'],
    ['(delay next a 1>2 200ms; power-off 2 for 5ms after 2nd b 1>2)', 'bcba'],
  ])('%s turns abcb into %s', (faults, expected) => {
    expect(received(faults, 'a-b-c-b')).toBe(expected)
  })

  it('follows the seed if it has a probability', () => {
    const run = (seed: number) => received('(drop 50% of envelopes)', 'abcdefghijklmnop', seed)
    expect(run(1)).toBe(run(1))
    expect(run(1)).not.toBe(run(2))
  })

  it('hits replies and channels, and gives no reply to a later process', () => {
    const replies: unknown[] = []
    const protocol: Protocol = (node, { restarts }) => {
      const jobs = node.channel('jobs')
      if (node.pid === 2) return jobs.inbox.pipe(replyWith(jobs, ({ msg }) => ({ type: 'answer', to: msg })))
      const reply = request(jobs, { pid: 2, msg: restarts, msgId: 1 }, { timeoutMs: 500 })
      return reply.pipe(rx.map(({ msg }) => msg), rx.catchError(({ code }) => [code]), rx.tap((one) => replies.push(one)))
    }
    const network = '(delay next answer 300ms; drop 2nd answer) 100ms (crash 1; restart 1)'
    simulate({ peers: 2, protocol, network }, (world) => world.run(2_000))
    expect(replies).toEqual(['REQUEST_TIMEOUT'])
  })

  it.each([
    ['(drop next acept 1>2)', /"drop next acept 1>2": no such envelope arrived.*a \(1>2, 1>3\)/],
    ['(drop 10% of acept)', 'no such envelope arrived'],
    ['(drop next a 2>1)', 'no such envelope arrived'],
    [' 50ms (drop next a)', 'no envelope arrived after the fault was injected'],
    ['(drop next a 1>4)', 'there is no node 4'],
    ['(delay next a 1>2)', 'a duration is required'],
    ['(drop 0th a)', 'are numbered from 1'],
    ['(drop 200% of a)', 'from 0% to 100%'],
    ['(drop the next a)', 'drop next accept 1>2'],
  ])('%s is an error', (faults, message) => {
    expect(() => received(faults, 'a')).toThrow(message)
  })

  it.each([
    'drop next accept 1>2',
    'drop 22nd envelope *>2',
    'duplicate 11th term,leads 1>1 5ms',
    'delay 12.5% of envelopes 1..50ms',
    'power-off 2 for 1ms after next promise 2>1',
  ])('%s is written as it is read', (text) => {
    expect(parseFault(text).map(renderFault)).toEqual([text])
  })

  it.each([
    [{ ballot: 1, type: 'accept' }, 'accept'],
    [{ request: 'price', value: 1 }, 'price'],
    [['vote', 1], 'vote'],
    [{ term: 1, leads: true }, 'term,leads'],
    ['two words', 'message'],
    ['envelope', 'message'],
    [7, 'message'],
  ])('names %j %s', (msg, name) => {
    expect(messageName({ msg })).toBe(name)
  })
})

it('sometimes fails a simulation in which it never holds', () => {
  const run = (marbles: string) => () =>
    simulate({ peers: 2, connected: true }, (world) => {
      world.sometimes('b arrives', (event) => event.type === 'received' && event.msg === 'b')
      world.sends(1, marbles)
      world.run(10)
    })
  expect(run('ab')).not.toThrow()
  expect(run('a')).toThrow('b arrives: did not happen')
})

it('expectInbox watches the channel that it is given', () => {
  simulate({ peers: 2, protocol: (node) => node.channel('jobs').inbox }, (world) => {
    world.as(1, (node) => node.channel('jobs').ready().subscribe())
    world.run(100)
    world.expectInbox(2, 1, 'jobs').toBe('-a')
    world.as(1, (node) => node.channel('jobs').outbox.next({ pid: 2, msg: 'a' }))
  })
})
