/** Envelopes that are passed on by a spread, and replies that are sent twice. */
import { bufferCount, firstValueFrom as first, map } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import {
  BROADCAST,
  type ClusterNode,
  type Envelope,
  type Mailbox,
  type OutgoingEnvelope,
  dedupe,
  defineRequest,
  handle,
  oneOf,
  reply,
  replyWith,
  request,
  withSelf,
} from '../../src/index.ts'
import { collectWarnings, nextTurn, openNodes, until } from './kit.ts'

it('each forwarded request gets its own reply', async () => {
  const [leader, follower, ...clients] = await openNodes(4)
  const asked: Envelope[] = []
  leader.inbox.subscribe((envelope) => {
    if (asked.push(envelope) === 2) for (const one of asked) leader.outbox.next(reply(one, one.msg))
  })
  const passOn = (envelope: Envelope) =>
    request(follower, { ...envelope, pid: 1 }).pipe(map(({ msg }) => msg))
  follower.inbox.pipe(replyWith(follower, passOn)).subscribe()
  const replies = await Promise.all(
    clients.map((client) => first(request(client, { pid: 2, msg: client.pid }))),
  )
  expect(replies.map(({ msg }) => msg)).toEqual([3, 4])
})

it('the reply to a forwarded request answers its original id', async () => {
  const [leader, follower, ...clients] = await openNodes(4)
  leader.inbox.pipe(replyWith(leader, ({ msg }) => msg)).subscribe()
  follower.inbox.subscribe(async (asked) => {
    const answer = await first(request(follower, { ...asked, pid: 1 }))
    follower.outbox.next({ ...answer, pid: asked.pid })
  })
  const numbers = [0, 1, 2, 3, 4, 5]
  const ask = (msg: number) => first(request(clients[msg % 2]!, { pid: 2, msg }))
  expect((await Promise.all(numbers.map(ask))).map(({ msg }) => msg)).toEqual(numbers)
})

it("a request keeps an id of its caller's own", async () => {
  const [caller, peer] = await openNodes(2)
  peer.inbox.pipe(replyWith(peer, ({ msgId }) => msgId)).subscribe()
  expect((await first(request(caller, { pid: 2, msg: '', msgId: 7 }))).msg).toBe(7)
})

describe.each(['outbox', 'deliver'])('through %s', (way) => {
  const send = (mailbox: Mailbox, envelope: OutgoingEnvelope): unknown =>
    way === 'outbox' ? mailbox.outbox.next(envelope) : mailbox.deliver(envelope).subscribe()
  /** Wraps the outbox, so that `withSelf` cannot find the node behind it. */
  const wrapped = (node: ClusterNode): Mailbox => {
    const { pid, inbox, peers, links, closed } = node
    const outbox = { next: (one: OutgoingEnvelope) => node.outbox.next(one), error() {}, complete() {} }
    return { pid, inbox, peers, links, closed, outbox, deliver: (one) => node.deliver(one) }
  }

  it.each<[string, (node: ClusterNode) => Mailbox]>([
    ['a node', (node) => node],
    ['a channel', (node) => node.channel('relay')],
    ['withSelf', (node) => withSelf(node)],
  ])('dedupe passes what %s forwards for two senders', async (_, mailboxOf) => {
    const [sink, proxy, ...senders] = await openNodes(4)
    const warnings = collectWarnings()
    const ids: number[] = []
    mailboxOf(sink).inbox.pipe(dedupe(100)).subscribe(({ msgId }) => ids.push(msgId))
    proxy.inbox.subscribe((envelope) => send(mailboxOf(proxy), { ...envelope, pid: 1 }))
    for (const sender of senders) for (const msg of [1, 2]) sender.outbox.next({ pid: 2, msg })
    await until(() => ids.length === 4)
    expect([ids, warnings]).toEqual([[1_000, 1_001, 1_002, 1_003], []])
  })

  it.each<[string, (node: ClusterNode) => Mailbox, number]>([
    ['a node', (node) => node, 1_000],
    ['another mailbox', wrapped, 2 ** 52],
  ])('withSelf of %s gives all copies of a broadcast one id', async (_, mailboxOf, firstId) => {
    const [proxy, peer] = await openNodes(2)
    const all = withSelf(mailboxOf(proxy))
    peer.outbox.next({ pid: 1, msg: '', msgId: 7 })
    const received = await first(proxy.inbox)
    const ids = [all, peer].map(({ inbox }) =>
      first(inbox.pipe(map(({ msgId }) => msgId), bufferCount(3))),
    )
    send(all, { ...received, pid: BROADCAST })
    send(all, { ...received, pid: BROADCAST })
    send(all, { pid: BROADCAST, msg: '', msgId: 7 })
    const expected = [firstId, firstId + 1, 7]
    expect(await Promise.all(ids)).toEqual([expected, expected])
  })
})

it('an echo to two senders causes no warning', async () => {
  const [echo, ...senders] = await openNodes(3)
  const warnings = collectWarnings()
  echo.inbox.subscribe(echo.outbox)
  for (const sender of senders) {
    sender.outbox.next({ pid: 1, msg: '' })
    await first(sender.inbox)
  }
  expect(warnings).toEqual([])
})

it('a copy of the reply to a call answers no request that has the id of that call', async () => {
  const [caller, provider] = await openNodes(2)
  const Echo = defineRequest({ name: 'echo', request: z.string(), reply: z.string() })
  const callIds: number[] = []
  handle(provider, Echo, ({ msg, msgId }) => (callIds.push(msgId), msg), { offer: true })
    .pipe(map((sent) => ({ ...sent })))
    .subscribe(provider.outbox)
  await first(request(caller, oneOf(), Echo, 'first'))
  const arrived = first(provider.inbox)
  const slow = first(request(caller, { pid: 2, msg: 'slow', msgId: callIds[0]! + 1 }))
  const question = await arrived
  await first(request(caller, oneOf(), Echo, 'second'))
  await nextTurn()
  provider.outbox.next(reply(question, 'own'))
  expect([callIds[1], (await slow).msg]).toEqual([question.msgId, 'own'])
})
