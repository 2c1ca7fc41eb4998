/** Envelopes that are passed on by a spread, and replies that are sent twice. */
import { firstValueFrom as first, map } from 'rxjs'
import { expect, it } from 'vitest'
import { z } from 'zod'
import {
  type Envelope,
  defineRequest,
  handle,
  oneOf,
  reply,
  replyWith,
  request,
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

it.each(['outbox', 'deliver'])(
  '%s keeps forwarded ids, and warns once they are of two senders',
  async (way) => {
    const [sink, proxy, one, other] = await openNodes(4)
    const warnings = collectWarnings()
    const ids: number[] = []
    sink.inbox.subscribe(({ msgId }) => ids.push(msgId))
    proxy.inbox.subscribe((envelope) => {
      if (way === 'outbox') proxy.outbox.next({ ...envelope, pid: 1 })
      else proxy.deliver({ ...envelope, pid: 1 }).subscribe()
    })
    for (const msg of [1, 2]) one.outbox.next({ pid: 2, msg })
    await until(() => ids.length === 2)
    expect(warnings).toEqual([])
    for (const msg of [1, 2]) other.outbox.next({ pid: 2, msg })
    await until(() => ids.length === 4)
    expect(ids).toEqual([1_000, 1_001, 1_000, 1_001])
    expect(warnings).toEqual([expect.stringContaining('forward { pid, msg: envelope.msg }')])
  },
)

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
