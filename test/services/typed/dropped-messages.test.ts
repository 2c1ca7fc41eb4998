/** The warning of a message that `typed` drops. */
import * as t from 'io-ts'
import { Subject, repeat, take, takeUntil } from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { expect, it } from 'vitest'
import { type ClusterNode, type Envelope, type Mailbox, typed, withSelf } from '../../../src/index.ts'
import { testNodes } from '../../../src/testing.ts'
import { envelopeFrom } from '../../operators/operator-harness.ts'
import { takeUnexpectedWarnings } from '../../support/warnings.ts'

const Share = t.type({ share: t.Int })
const Name = t.type({ name: t.string })
const [share, name, invalid] = [{ share: 2 }, { name: 'a' }, { share: 2.5 }]

/** Returns the warnings of node 2, which gets the messages on its inbox and on the channel "jobs". */
function warningsOf(messages: readonly unknown[], read: (node: ClusterNode) => void): string[] {
  const scheduler = new TestScheduler(() => {})
  scheduler.run(() => {
    const [one, two] = testNodes(scheduler, 2)
    two.channel('jobs')
    read(two)
    for (const { outbox } of [one, one.channel('jobs')]) for (const msg of messages) outbox.next({ pid: 2, msg })
  })
  return takeUnexpectedWarnings()
}

it('warns once, with the sender and the field', () => {
  expect(warningsOf([share, invalid, name], (node) => typed(node, Share).inbox.subscribe())).toEqual([
    'a typed mailbox on node 2 dropped a message from node 1 that does not match its schema ' +
      '(msg.share: expected Int, got 2.5): pass a `rejected` sink to `typed` to handle such messages',
  ])
})

it('does not warn if there is a sink', () => {
  expect(warningsOf([invalid], (node) => typed(node, Share, { rejected: () => {} }).inbox.subscribe())).toEqual([])
})

it('does not warn of a request', () => {
  expect(warningsOf([{ request: 'a', value: 1 }], (node) => typed(node, Share).inbox.subscribe())).toEqual([])
})

const FILTERS = Object.entries<(node: Mailbox) => unknown>({
  stays: (node) => typed(node, Name).inbox.subscribe(),
  'has a sink': (node) => typed(node, Name, { rejected: () => {} }).inbox.subscribe(),
  'includes its own node': (node) => typed(withSelf(node), Name).inbox.subscribe(),
  'leaves after one message': (node) => typed(node, Name).inbox.pipe(take(1)).subscribe(),
  'subscribes again': (node) => typed(node, Name).inbox.pipe(take(1), repeat(), takeUntil(node.closed)).subscribe(),
})

it.each(FILTERS)('beside a filter that %s, only a message that neither takes causes a warning', (_, other) => {
  const filters = [other, (node: Mailbox) => typed(node, Share).inbox.subscribe()]
  for (const order of [filters, filters.toReversed()]) {
    const read = (node: Mailbox) => order.forEach((subscribe) => subscribe(node))
    expect(warningsOf([share, name, share], read)).toEqual([])
    expect(warningsOf([share, name, invalid], read)).toEqual([expect.stringContaining('expected Int, got 2.5')])
  }
})

it('a mailbox without a subscriber takes nothing', () => {
  const warnings = warningsOf([name], (node) => {
    typed(node, Name)
    typed(node, Share).inbox.subscribe()
  })
  expect(warnings).toHaveLength(1)
})

it('a channel has a warning of its own', () => {
  const warnings = warningsOf([invalid], (node) => {
    for (const mailbox of [node, node.channel('jobs')]) typed(mailbox, Share).inbox.subscribe()
  })
  expect(warnings.toSorted()).toEqual([expect.stringContaining('on channel "jobs" of node 2'), expect.stringContaining('on node 2')])
})

it('a hand-made mailbox warns too', () => {
  const inbox = new Subject<Envelope>()
  const mailbox = { pid: 2, inbox, outbox: new Subject(), peers: new Subject(), links: new Subject(), closed: new Subject(), deliver: () => {} }
  typed(mailbox as unknown as Mailbox, Share).inbox.subscribe()
  for (const msgId of [1, 2]) inbox.next(envelopeFrom(1, msgId, invalid))
  expect(takeUnexpectedWarnings()).toHaveLength(1)
})

it('an error reply that no request awaits does not use up the warning', () => {
  const inbox = new Subject<Envelope>()
  const mailbox = { pid: 2, inbox, outbox: new Subject(), peers: new Subject(), links: new Subject(), closed: new Subject(), deliver: () => {} }
  typed(mailbox as unknown as Mailbox, Share).inbox.subscribe()
  inbox.next({ ...envelopeFrom(1, 1, undefined), re: 7, error: { code: 'BUSY', message: 'later' } })
  inbox.next(envelopeFrom(1, 2, invalid))
  expect(takeUnexpectedWarnings()).toEqual([expect.stringContaining('no request was waiting for'), expect.stringContaining('expected Int')])
})

it('the warning has no issue of an earlier message that another mailbox took', () => {
  const warnings = warningsOf([name, invalid], (node) => {
    typed(node, Share).inbox.subscribe()
    typed(node, Name, { rejected: () => {} }).inbox.subscribe()
  })
  expect(warnings).toEqual([expect.stringContaining('(msg.share: expected Int, got 2.5)')])
})

it('does not format the mismatch of a message that another reader takes', () => {
  let reads = 0
  const issue = Object.defineProperty({}, 'message', { get: () => `read ${++reads}` })
  const refusing = { decode: () => ({ _tag: 'Left' as const, left: [issue] }) }
  const read = (node: ClusterNode) => {
    typed(node, refusing).inbox.subscribe()
    typed(node, Share).inbox.subscribe()
  }
  expect(warningsOf([share, share, name], read)).toEqual([expect.stringContaining('(msg: read 1; msg.share')])
  expect(reads).toBe(1)
})
