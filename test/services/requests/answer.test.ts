/** How the result of a handler becomes replies, whichever way they leave. */
import {
  EMPTY,
  NEVER,
  Observable,
  Subscriber,
  concat,
  finalize,
  of,
  range,
  tap,
  throwError,
} from 'rxjs'
import { describe, expect, it } from 'vitest'
import type { Envelope, OutgoingEnvelope } from '../../../src/common/model/envelope.ts'
import type { CallMeter } from '../../../src/services/flow/call-meters.ts'
import { Answer } from '../../../src/services/requests/answer.ts'
import { EnvelopeSink, type InboxReplier } from '../../../src/services/requests/reply-sinks.ts'

const REQUEST = { pid: 2, incarnation: 'a', msgId: 7, msg: 0 } as Envelope
const oops = (): never => {
  throw new Error('oops')
}

function answer(handler: () => unknown, options: Partial<InboxReplier> = {}) {
  const log: string[] = []
  const note = (text: string) => () => void log.push(text)
  const counted = (text: string) => (startMs: number) => void log.push(`${text} ${startMs}`)
  const meter = {
    start: () => 5,
    succeed: counted('succeeded'),
    fail: counted('failed'),
    cancel: counted('cancelled'),
  }
  const next = ({ msg, error }: OutgoingEnvelope) =>
    log.push(error ? `error ${error.message}` : `sent ${msg}`)
  const subscriber = new Subscriber<OutgoingEnvelope>({
    next: ({ msg }) => log.push(`emitted ${msg}`),
    error: oops,
    complete: oops,
  })
  const replier = {
    mailbox: { outbox: { next } },
    subscriber,
    sendsUndefined: true,
    meter: meter as unknown as CallMeter,
    failed: ({ error }: { error: unknown }) => log.push(`reported ${(error as Error).message}`),
    onFirstReply: note('first'),
    onEnded: note('ended'),
    ...options,
  } as unknown as InboxReplier
  const sink = new EnvelopeSink(replier, REQUEST)
  const holding = Object.assign(sink, { hold: () => (log.push('held'), note('settled')) })
  new Answer(replier, REQUEST, holding).run(handler)
  return { sink, subscriber, log: async () => (await Promise.resolve(), log.join(', ')) }
}

const [ONE, TWO] = ['first, sent 1, emitted 1', 'sent 2, emitted 2']
const [DONE, FAILED] = ['succeeded 5, ended', 'failed 5, error oops, reported oops, ended']

it.each<[string, () => unknown, string]>([
  ['a value', () => 1, `${ONE}, ${DONE}`],
  ['an array', () => [1, 2], `${ONE}, ${TWO}, ${DONE}`],
  ['an Observable', () => of(1, 2), `${ONE}, ${TWO}, ${DONE}`],
  ['an empty Observable', () => EMPTY, DONE],
  ['a promise', async () => 1, `held, ${ONE}, ${DONE}, settled`],
  ['an exception', oops, FAILED],
  ['a rejection', async () => oops(), `held, ${FAILED}, settled`],
  [
    'a promise whose then throws',
    () => Object.defineProperty(Promise.resolve(), ['then'].join(), { value: oops }),
    `held, ${FAILED}, settled`,
  ],
  [
    'an error after a value',
    () =>
      concat(
        of(1),
        throwError(() => new Error('oops')),
      ),
    `${ONE}, ${FAILED}`,
  ],
])('%s is sent, counted and ended once', async (_, handler, expected) => {
  expect(await answer(handler).log()).toBe(expected)
})

it('undefined is skipped unless it is to be sent', async () => {
  expect(await answer(() => [undefined, 1], { sendsUndefined: false }).log()).toBe(
    `${ONE}, ${DONE}`,
  )
  expect(await answer(() => undefined).log()).toBe(
    `first, sent undefined, emitted undefined, ${DONE}`,
  )
})

it('an exception of transfer fails the request instead of sending its replies', async () => {
  expect(await answer(() => [1, 2], { transfer: oops }).log()).toBe(FAILED)
})

describe('with endAtFirstReply', () => {
  const options = { endsAtFirstReply: true }

  it('an array and a synchronous source stop after one value', async () => {
    let pulled = 0
    for (const result of [[1, 2], range(1, 9).pipe(tap(() => pulled++))])
      expect(await answer(() => result, options).log()).toBe(`${ONE}, ${DONE}`)
    expect(pulled).toBe(1)
  })

  it('an exception of the teardown is reported, and the request has succeeded', async () => {
    const source = new Observable((subscriber) => (queueMicrotask(() => subscriber.next(1)), oops))
    expect(await answer(() => source, options).log()).toBe(`${ONE}, reported oops, ${DONE}`)
  })
})

it('a cancelled request stops its source, and reports no later result', async () => {
  let isStopped = false
  const source = NEVER.pipe(finalize(() => (isStopped = true)))
  const all = [() => source, async () => 1, async () => oops()].map((handler) => answer(handler))
  for (const { sink } of all) sink.cancel()
  const logs = await Promise.all(all.map(({ log }) => log()))
  expect([isStopped, ...logs]).toEqual([
    true,
    'cancelled 5',
    'held, cancelled 5, settled',
    'held, cancelled 5, settled',
  ])
})

it('nothing is sent once the subscriber has left', async () => {
  const { subscriber, log } = answer(async () => 1)
  subscriber.unsubscribe()
  expect(await log()).toBe(`held, ${DONE}, settled`)
})
