/** What a reader gets of a failure: its text, and the progress of shrinking. */
import * as t from 'io-ts'
import * as rx from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { defineRequest, defineTopic, handle, listen, oneOf, publish, request } from '../../../../src/index.ts'
import { type Scenario, explore } from '../../../../src/testing.ts'

const failsAtOutput: Scenario['checks'] = (world) =>
  world.check('quiet', (trace) => trace.pipe(rx.filter(({ type }) => type === 'output'), rx.map(() => 'output')))
const base = { peers: 2, untilMs: 20_000, faults: false, conditions: { delay: { kind: 'fixed', ms: 1 } }, checks: failsAtOutput } as const

/** Returns the diagram of a run in which node 1 sends these messages, one every 10 ms. */
async function drawn(messages: readonly unknown[], more: Partial<Scenario> = {}): Promise<string> {
  const protocol: Scenario['protocol'] = (node) =>
    node.pid === 1
      ? rx.interval(10).pipe(rx.take(messages.length)).subscribe((at) => node.outbox.next({ pid: 2, msg: messages[at] }))
      : node.inbox.pipe(rx.skip(messages.length - 1), rx.map(() => 'done'))
  return (await explore({ scenario: { ...base, protocol, ...more }, shrink: false, progress: false, throwOnFailure: false })).failure!.marbles
}
const sendsIn = (marbles: string) => marbles.split('\n').filter((line) => /^. = 1 to 2/.test(line))

describe('messages', () => {
  it('that differ deep inside a long value show that place', async () => {
    const entries = (odd: string) => Array.from({ length: 100 }, (_, at) => ({ at, text: at === 60 ? `${'x'.repeat(300)}${odd}${'y'.repeat(99)}` : 'same' }))
    const lines = sendsIn(await drawn(['tea', 'milk'].map((odd, commit) => ({ type: 'append', entries: entries(odd), commit }))))
    expect(lines).toEqual([expect.stringMatching(/^a = .*…59 more.*xtea.*"commit":0}$/), expect.stringMatching(/^b = .*xmilk.*"commit":1}$/)])
    expect(lines[0]!.length).toBeLessThan(240)
  })

  it('keep their own letters beyond the alphabet', async () => {
    const lines = sendsIn(await drawn(Array.from({ length: 110 }, (_, at) => ({ type: 'put', key: `k${at}` })), { untilMs: 2_000 }))
    expect(lines.length).toBeGreaterThan(55)
    expect(new Set(lines.map((line) => line[0])).size).toBe(lines.length)
  })

  it('cannot move the cursor', async () => {
    expect(await drawn(['\u001b[2J\u202e'])).toContain(String.raw`"\u001b[2J\u202e"`)
  })
})

describe('idle rounds', () => {
  it('are folded, around a message that says something else', { tags: 'slow' }, async () => {
    const marbles = await drawn([...Array(200).fill('beat'), 'config', ...Array(200).fill('beat')])
    expect(sendsIn(marbles)).toEqual(['a = 1 to 2: "beat" (×398 more)', 'b = 1 to 2: "config"'])
    expect(marbles.split('\n').length).toBeLessThan(12)
  })

  it('are folded although each has a counter', async () => {
    const lines = sendsIn(await drawn(Array.from({ length: 50 }, (_, round) => ({ type: 'beat', round, commit: round < 30 ? 0 : 1 }))))
    expect(lines.map((line) => /"round":(\d+)/.exec(line)?.[1])).toEqual(['0', '29', '30', '49'])
  })

  it('are not three equal messages, which may be the bug', async () => {
    expect(await drawn(['pay', 'pay', 'pay'])).not.toContain('more')
  })

  it('never push out a fault or a command', { tags: 'slow' }, async () => {
    const checks: Scenario['checks'] = (world, plan) => {
      world.at(15, () => world.inject('drop next put 1>2; duplicate 2nd put 1>2'))
      failsAtOutput!(world, plan)
    }
    const commands = () => [{ atMs: 505, pid: 2, name: 'early' }]
    const marbles = await drawn(Array.from({ length: 400 }, (_, at) => ({ type: 'put', key: `k${at}` })), { checks, commands })
    for (const part of ['"k1"} (dropped)', '"k2"} (duplicated)', 'command early', '"k399"', 'ms are not drawn']) expect(marbles).toContain(part)
  })
})

it('services and topics appear with their names and values', async () => {
  const Pay = defineRequest({ name: 'pay', request: t.string, reply: t.number })
  const Paid = defineTopic({ name: 'paid', value: t.number })
  const protocol: Scenario['protocol'] = (node) => {
    if (node.pid === 2) return rx.merge(handle(node, Pay, () => 42, { offer: true }).pipe(rx.ignoreElements()), listen(node, Paid))
    return rx.timer(100).pipe(rx.switchMap(() => request(node, oneOf(), Pay, 'order-1'))).pipe(rx.map(() => 42), publish(node, Paid, 'eu'), rx.ignoreElements())
  }
  const { failure } = await explore({ scenario: { ...base, protocol }, shrink: false, progress: false, throwOnFailure: false })
  for (const part of ['{"offer":"request pay"}', '{"request":"pay","id":1,"value":"order-1"}', '{"reply":"pay","id":1,"value":42}', '{"topic":"paid","subject":"eu","value":42}'])
    expect(failure!.marbles).toContain(part)
  expect(failure!.marbles).not.toContain('$bytes')
})

describe('shrinking', () => {
  /** Each run takes a second of a clock that the test controls. */
  function slowScenario(): Scenario {
    let nowMs = 0
    const now = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
    onTestFinished(() => now.mockRestore())
    return {
      ...base,
      untilMs: 300,
      commands: (random) => Array.from({ length: 20 }, () => ({ atMs: random() * 200, pid: 1, name: 'go' })),
      protocol: (_node, _local, commands) => commands.pipe(rx.skip(5)),
      checks: (world, plan) => ((nowMs += 1_000), failsAtOutput!(world, plan)),
    }
  }

  it('reports the size so far', { tags: 'slow' }, async () => {
    const lines: string[] = []
    await explore({ scenario: slowScenario(), shrink: { runs: 20 }, progress: (line) => lines.push(line), throwOnFailure: false })
    // A new plan runs twice: once to choose its targeted faults, and once to replay them.
    expect(lines.filter((line) => line.includes('shrinking')).slice(1, 3)).toEqual([4, 7].map((runs) => `explore: shrinking, 6 events left after ${runs} runs`))
  })

  it.each([0, 30])('ends after %i seconds, with a failure', async (seconds) => {
    const { failure } = await explore({ scenario: slowScenario(), shrink: { seconds }, progress: false, throwOnFailure: false })
    expect(failure!.runs).toBeLessThanOrEqual(seconds + 1)
    expect(`${failure}`).toContain('shrinking ran out of time')
    expect(failure!.plan.commands).toHaveLength(6)
  })
})
