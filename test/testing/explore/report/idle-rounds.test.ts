/** What a diagram leaves out because it only repeats. */
import { describe, expect, it } from 'vitest'
import type { TraceEvent } from '../../../../src/node/recording/trace-event.ts'
import { envelopesOf } from '../../../../src/testing/explore/report/envelopes.ts'
import { foldIdleRounds } from '../../../../src/testing/explore/report/idle-rounds.ts'
import { arrival, call, delivered, fault, hit, output, planOf, rounds, sent, started, timer } from '../events.ts'

function fold(unsorted: readonly TraceEvent[], commands = '') {
  const events = unsorted.toSorted((a, b) => a.atMs - b.atMs)
  const { idle, repeats } = foldIdleRounds(events, envelopesOf(events, events), planOf(commands).commands)
  return {
    /** Returns the times of the events of a type that are left out. */
    idle: (type: TraceEvent['type']) => events.filter((event) => idle.has(event) && event.type === type).map(({ atMs }) => atMs),
    repeats: [...repeats].map(([{ atMs }, count]) => [atMs, count]),
  }
}
const beats = (count: number) => rounds(count, (atMs) => [timer(atMs, 1), ...delivered(atMs, 1, 2, 'beat')])

describe('equal messages', () => {
  it('are folded to the first and the last, from four on, with their timers and arrivals', () => {
    const { idle, repeats } = fold(beats(4))
    expect([idle('timer'), idle('sent'), idle('received'), repeats]).toEqual([[20, 30], [20, 30], [21, 31], [[10, 2]]])
    expect(fold(beats(3)).repeats).toEqual([])
  })

  it('are not folded if they are sent in one millisecond', () => {
    expect(fold(rounds(6, (atMs) => delivered(atMs / 100, 1, 2, 'beat'))).repeats).toEqual([])
  })

  it.each([
    ['an output', [output(31.5, 2, 'new')], ''],
    ['an answer', delivered(31, 2, 1, 'new'), ''],
    ['a call', [call(31, 2, 'db.put')], ''],
    ['a command', [], '31 command 2 go'],
  ])('stay where their receiver has %s', (_, events, commands) => {
    expect(fold([...beats(5), ...events], commands).idle('sent')).toEqual([20, 40])
  })

  it('are folded with their equal answers', () => {
    const answers = rounds(4, (atMs) => delivered(atMs + 1, 2, 1, 'ok'))
    expect(fold([...beats(4), ...answers]).idle('sent')).toEqual([20, 21, 30, 31])
  })

  it.each([1, 2])('begin a new series when node %i restarts', (pid) => {
    expect(fold([...beats(8), started(45, pid)]).repeats).toEqual([[10, 2], [50, 2]])
  })

  it.each([{ headers: { a: 'b' } }, { channel: 'other' }, { to: 3 }])('differ from those with %j', (more) => {
    const events = rounds(8, (atMs) => delivered(atMs, 1, 2, 'beat', atMs > 40 ? more : {}))
    expect(fold(events).repeats).toEqual([[10, 2], [50, 2]])
  })

  it('differ from those that do not arrive', () => {
    const events = rounds(8, (atMs) => delivered(atMs, 1, 2, 'beat').slice(0, atMs > 40 ? 1 : 2))
    expect(fold(events).repeats).toEqual([[10, 2], [50, 2]])
  })

  const struck = (count: number, text: string) =>
    rounds(count, (atMs) => {
      const event = sent(atMs, 1, 2, 'beat')
      return [event, hit(event, text)]
    })

  it('stay if a targeted fault has hit them, but not if it has a probability', () => {
    const events = struck(4, 'drop next beat 1>2')
    expect(fold([fault(0, 'delay 50% of envelopes 5ms'), ...events]).repeats).toEqual([])
    expect(fold([fault(0, 'drop 50% of envelopes'), ...events]).idle('fault')).toEqual([21, 31])
  })

  it('are folded to the first alone if an isolation loses them', () => {
    expect(fold(struck(2, 'isolate 2')).repeats).toEqual([[10, 1]])
  })
})

describe('a counter', () => {
  const counted = (count: number, lateMs = 0, countOf = (index: number) => index) =>
    rounds(count, (atMs, index) => [timer(atMs, 1), ...delivered(atMs + lateMs, 1, 2, { type: 'beat', count: countOf(index) })])

  it('is ignored from eight messages on that follow a timer within 5 ms', () => {
    expect(fold(counted(8, 5)).repeats).toEqual([[15, 6]])
    expect(fold(counted(8, 5)).idle('timer')).toEqual([20, 30, 40, 50, 60, 70])
    expect(fold(counted(7)).repeats).toEqual([])
    expect(fold(counted(8, 6)).repeats).toEqual([])
  })

  it('has to rise with each message', () => {
    expect(fold(counted(8, 0, (index) => Math.min(index, 6))).repeats).toEqual([])
  })

  it('is not ignored in a message that a command may have caused', () => {
    expect(fold(counted(8), '40 command 1 go').repeats).toEqual([])
    expect(fold(counted(8), '40 command 3 go; 39 command 1 go').repeats).toEqual([[10, 6]])
  })

  it('is ignored in the answers to a timed message, but not in other answers or in outputs', () => {
    const answers = rounds(8, (atMs, count) => delivered(atMs + 1, 2, 1, { type: 'ok', count }))
    expect(fold([...counted(8), ...answers]).repeats).toEqual([[10, 6], [11, 6]])
    expect(fold([...counted(8).filter(({ type }) => type !== 'timer'), ...answers]).repeats).toEqual([])
    expect(fold(rounds(8, (atMs, count) => [timer(atMs, 1), output(atMs, 1, { count })])).repeats).toEqual([])
  })
})

it('folds equal outputs, unless their node does something new at that moment', () => {
  const outputs = rounds(5, (atMs) => output(atMs, 1, 'same'))
  expect(fold([...outputs, call(30, 1, 'db.put')]).idle('output')).toEqual([20, 40])
})

describe('timers', () => {
  const timers = (count: number) => rounds(count, (atMs) => timer(atMs, 1))

  it('that lead to nothing are folded from four on, between the actions of their node', () => {
    expect(fold(timers(3)).idle('timer')).toEqual([])
    expect(fold([...timers(8), output(47, 1, 'a'), output(27, 2, 'b')]).idle('timer')).toEqual([20, 30, 60, 70])
  })

  it('stay if they also lead to something new', () => {
    const { idle } = fold([...beats(5), output(35, 1, 'new')])
    expect([idle('sent'), idle('timer')]).toEqual([[20, 30, 40], [20, 40]])
  })

  it('go with the next call of their node, however late it is', () => {
    const events = [...rounds(3, (atMs) => [timer(atMs, 1), call(atMs + 8, 1, 'db.ping')]), call(39, 1, 'db.put')]
    expect(fold(events).idle('timer')).toEqual([30])
  })
})

it('draws a call twice after each fault, and any call that differs', () => {
  const others = [{ pid: 2 }, { name: 'db.get' }, { args: [1] }, { result: 1 }, { error: 'no' }].map((more) => call(35, 1, 'db.ping', more))
  const events = [...rounds(7, (atMs) => call(atMs, 1, 'db.ping')), ...others, fault(45, 'crash 2')]
  expect(fold(events).idle('call')).toEqual([30, 40, 70])
})

describe('polls', () => {
  const token = (count: number) => ({ args: ['x'.repeat(count)] })
  const claim = (atMs: number, count: number, result: unknown = null) => [timer(atMs, 1), call(atMs + 1, 1, 'db.claim', { ...token(count), result })]

  it('fold whatever their arguments, with each of their calls', () => {
    const events = rounds(7, (atMs, count) => [...claim(atMs, count), call(atMs + 2, 1, 'db.renew', token(count))])
    expect(fold(events).idle('call')).toEqual([41, 42, 51, 52, 61, 62])
  })

  it('do not include the work that one has found, or that a command has caused', () => {
    const work = rounds(7, (atMs, count) => [...claim(atMs, count, count), call(atMs + 2, 1, 'db.finish', token(count))])
    expect(fold(work).idle('call')).toEqual([41, 51, 61])
    const commanded = rounds(7, (atMs, count) => [...claim(atMs, count), call(atMs + 3, 1, 'db.add', token(count))])
    const commands = [1, 2, 3, 4, 5, 6, 7].map((round) => `${10 * round + 2} command 1 add`).join('; ')
    expect(fold(commanded, commands).idle('call')).toEqual([41, 51, 61])
  })
})

it('follows an envelope to its hits and to each of its arrivals', () => {
  const event = sent(1, 1, 2, 'put')
  const [struck, first, second] = [hit(event, 'duplicate next put'), arrival(event), arrival(event, 9)]
  const events = [event, struck, first, second]
  const envelopes = envelopesOf(events, events)
  for (const one of events) expect(envelopes.get(one)).toMatchObject({ sent: event, hits: [struck], arrivals: [first, second] })
  expect(envelopesOf([first], [first]).get(first)).toMatchObject({ name: 'put', sent: { pid: 1, to: 2 }, arrivals: [first] })
})
