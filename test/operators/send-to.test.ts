/** `sendTo` on each kind of outbox. Its marble tests show how it ends. */
import * as t from 'io-ts'
import { type Observable, Subject, map, of, repeat } from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { expect, expectTypeOf, it } from 'vitest'
import {
  type ClusterNode,
  type Mailbox,
  type OutgoingEnvelope,
  broadcast,
  sendTo,
  toPeer,
  typed,
  withSelf,
} from '../../src/index.ts'
import { testNodes } from '../../src/testing.ts'
import { FAILURE, recordNotifications } from './operator-harness.ts'

it.each<
  [string, (node: ClusterNode) => Pick<Mailbox<unknown, string>, 'inbox' | 'outbox'>, string]
>([
  ['a node', (node) => node, '-'],
  ['a channel', (node) => node.channel('jobs'), '-'],
  ['typed', (node) => typed(node, t.string), '-'],
  ['withSelf', withSelf, '-a-a'],
])('it sends through the outbox of %s, also when repeated', (_name, mailboxOf, own) => {
  const scheduler = new TestScheduler((actual, expected) => expect(actual).toEqual(expected))
  scheduler.run(({ cold, expectObservable }) => {
    const [one, two] = testNodes(scheduler, 2, { idleMs: 0 })
    const messagesOf = (node: ClusterNode) => mailboxOf(node).inbox.pipe(map(({ msg }) => msg))
    expectObservable(cold('-a|').pipe(broadcast(), sendTo(mailboxOf(one).outbox), repeat(2))).toBe(
      '----|',
    )
    expectObservable(messagesOf(one)).toBe(own)
    expectObservable(messagesOf(two)).toBe('-a-a')
  })
})

it('an outbox that throws fails the result, and releases the source', () => {
  const source = new Subject<OutgoingEnvelope>()
  const next = () => {
    throw FAILURE
  }
  const seen = recordNotifications(source.pipe(sendTo({ next })))
  source.next({ pid: 2, msg: 'a' })
  expect([seen.error, source.observed]).toEqual([FAILURE, false])
})

it('a pid is refused with the name of toPeer, and a node with that of its outbox', () => {
  expect(() => sendTo(2 as never)).toThrow('got 2: write pipe(toPeer(2), sendTo(node.outbox))')
  expect(() => sendTo(-1 as never)).toThrow('write pipe(broadcast(), sendTo(node.outbox))')
  expect(() => sendTo({ outbox: new Subject() } as never)).toThrow('such as node.outbox')
})

it('the messages must have the type of the outbox', () => {
  const subject = new Subject<OutgoingEnvelope<'ask' | 'vote'>>()
  const outbox: Mailbox<unknown, 'ask' | 'vote'>['outbox'] = subject
  expectTypeOf(of('ask' as const).pipe(toPeer(2), sendTo(outbox))).toEqualTypeOf<
    Observable<never>
  >()
  // @ts-expect-error another message
  of('lead' as const).pipe(toPeer(2), sendTo(outbox))
  // @ts-expect-error a wider type
  of(String(1)).pipe(toPeer(2), sendTo(subject))
  // @ts-expect-error not an envelope
  of('ask' as const).pipe(sendTo(outbox))
})
