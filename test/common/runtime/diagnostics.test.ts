/** The channels of `node:diagnostics_channel`: what nodes and operators publish there. */
import { type ChannelListener, subscribe, unsubscribe } from 'node:diagnostics_channel'
import { EMPTY, NEVER, Subject, of, throwError } from 'rxjs'
import { afterEach, describe, expect, it, vi } from 'vitest'
import type {
  DeadLetterMessage,
  EventMessage,
  OperationMessage,
  SendMessage,
} from '../../../src/common/model/diagnostic-message.ts'
import type { ClusterNode } from '../../../src/node/cluster-node.ts'
import type {
  Envelope,
  EnvelopeHeaders,
  Incarnation,
  OutgoingEnvelope,
} from '../../../src/common/model/envelope.ts'
import { World } from '../../node/world.ts'
import { collect } from '../../node/collect.ts'
import { replyWith } from '../../../src/services/requests/reply-with.ts'
import { request } from '../../../src/services/requests/request.ts'

const subscribed: (readonly [string, ChannelListener])[] = []

function listen<T>(name: string, listener: (message: T) => void): void {
  const one = [name, listener as ChannelListener] as const
  subscribe(...one)
  subscribed.push(one)
}

/** Collects the events of an operation, in their order. */
function eventsOf(operation: string): { type: string; message: OperationMessage }[] {
  const events: { type: string; message: OperationMessage }[] = []
  for (const type of ['start', 'end', 'asyncStart', 'asyncEnd', 'error']) {
    const name = `tracing:rx-cluster.${operation}:${type}`
    listen<OperationMessage>(name, (message) => events.push({ type, message }))
  }
  return events
}

function pair(world: World): readonly [ClusterNode, ClusterNode] {
  return world.cluster(2) as unknown as readonly [ClusterNode, ClusterNode]
}

const typesOf = (events: readonly { readonly type: string }[]): readonly string[] =>
  events.map(({ type }) => type)
const WHOLE = ['start', 'end', 'asyncStart', 'asyncEnd']

afterEach(() => {
  for (const [name, listener] of subscribed.splice(0)) unsubscribe(name, listener)
})

describe('a tracing channel', () => {
  it('has a call of deliver until its receipt, with the msgId', () => {
    const world = new World()
    const [one, two] = pair(world)
    two.inbox.subscribe()
    const events = eventsOf('deliver')
    const envelope = { pid: 2, msg: 'hello' }
    const receipts = one.deliver(envelope)
    expect(typesOf(events)).toEqual(['start', 'end'])
    const [receipt] = [collect(receipts)]
    world.run(100)
    expect(typesOf(events)).toEqual(WHOLE)
    const messages = new Set(events.map(({ message }) => message))
    expect([...messages]).toEqual([{ mailbox: one, envelope, msgId: receipts.msgId }])
    expect(receipt).toEqual([{ pid: 2, msgId: receipts.msgId }])
    world.end()
  })

  it('has a request until its reply, its error, or until it is unsubscribed', () => {
    const world = new World()
    const [one, two] = pair(world)
    const answers = { yes: of(1), no: throwError(() => new Error('no')), never: NEVER }
    const handler = ({ msg }: Envelope): (typeof answers)['yes'] =>
      answers[msg as keyof typeof answers] as (typeof answers)['yes']
    two.inbox.pipe(replyWith(two, handler)).subscribe()
    const events = eventsOf('request')
    const ask = (msg: string): readonly unknown[] => {
      const results: unknown[] = []
      const results$ = request(one, { pid: 2, msg }, { scheduler: world.scheduler })
      const asked = results$.subscribe({
        next: (reply) => results.push(reply.msg),
        error: ({ code }: { code: string }) => results.push(code),
      })
      world.run(100)
      asked.unsubscribe()
      return [...results, ...typesOf(events.splice(0))]
    }
    expect(ask('yes')).toEqual([1, ...WHOLE])
    expect(ask('no')).toEqual(['REMOTE_ERROR', 'start', 'end', 'error', 'asyncStart', 'asyncEnd'])
    expect(ask('never')).toEqual(WHOLE)
    world.end()
  })

  it('has a handler from its call to its end; a subscriber can run it in a context', () => {
    const mailbox = { outbox: new Subject<OutgoingEnvelope>() }
    const events = eventsOf('reply')
    let context = 'none'
    listen<OperationMessage>('tracing:rx-cluster.reply:start', (message) => {
      message.run = (handler) => {
        context = 'own'
        handler()
        context = 'none'
      }
    })
    const seen: string[] = []
    const envelope: Envelope = { pid: 2, incarnation: 'a' as Incarnation, msgId: 1, msg: 'hello' }
    const handler = (): typeof EMPTY => {
      seen.push(context)
      return EMPTY
    }
    of(envelope).pipe(replyWith(mailbox, handler)).subscribe()
    expect(seen).toEqual(['own'])
    expect(typesOf(events)).toEqual(['start', 'asyncStart', 'asyncEnd', 'end'])
    expect(events[0]?.message).toMatchObject({ mailbox, envelope })
  })
})

describe('a subscriber', () => {
  it('of what is sent can set its headers', () => {
    const world = new World()
    const [one, two] = pair(world)
    const received: (EnvelopeHeaders | undefined)[] = []
    two.inbox.subscribe(({ headers }) => received.push(headers))
    const mark = (message: SendMessage): void => {
      message.headers = { ...message.headers, ...message.envelope.headers, mark: '1' }
    }
    listen('rx-cluster:send', mark)
    one.outbox.next({ pid: 2, msg: 0, headers: { own: '2' } })
    for (const [name, listener] of subscribed.splice(0)) unsubscribe(name, listener)
    one.outbox.next({ pid: 2, msg: 0 })
    listen('tracing:rx-cluster.deliver:start', mark)
    one.deliver({ pid: 2, msg: 0 }).subscribe()
    world.run(100)
    expect(received).toEqual([{ own: '2', mark: '1' }, undefined, { mark: '1' }])
    world.end()
  })

  it('gets links, other events and dead letters, and the node that they are of', () => {
    const world = new World()
    const [one, two] = pair(world)
    const seen: unknown[] = []
    const add = ({ mailbox, event }: EventMessage): void => {
      if (mailbox === one) seen.push(event.type)
    }
    listen('rx-cluster:link', add)
    listen('rx-cluster:event', add)
    listen<DeadLetterMessage>('rx-cluster:dead-letter', ({ mailbox, deadLetter }) => {
      if (mailbox === one) seen.push(deadLetter.reason)
    })
    one.outbox.next({ pid: 7, msg: 0 })
    void two.close()
    world.run(1_000)
    void one.close()
    world.run(1_000)
    // The link has another reason for being down when it is tried again.
    expect([...new Set(seen)]).toEqual(['unknown-pid', 'link', 'closed'])
    world.end()
  })
})

describe('a node without a subscriber of its dead letters', () => {
  it('warns once, and not of what the application has ended itself', () => {
    const world = new World()
    const warn = vi.fn()
    Object.assign(world.environment, { warn })
    const [one, two] = pair(world)
    two.pause()
    one.deliver({ pid: 7, msg: 'its error is enough' }).subscribe({ error: () => undefined })
    one.deliver({ pid: 7, msg: () => 'not encodable' }).subscribe({ error: () => undefined })
    expect(warn).not.toHaveBeenCalled()
    for (const pid of [7, 8]) one.outbox.next({ pid, msg: 'lost' })
    expect(warn.mock.calls).toEqual([[expect.stringMatching(/^node 1 .*unknown-pid.*logTo/)]])
    two.deadLetters.subscribe()
    two.outbox.next({ pid: 7, msg: 'seen' })
    two.outbox.next({ pid: 1, msg: 'in flight' })
    world.end()
    expect(warn.mock.calls.slice(1)).toEqual([[expect.stringMatching(/^node 2 is closing/)]])
  })

  it('warns of what expires, but not where envelopes have a short time of their own', () => {
    const world = new World()
    const warn = vi.fn()
    Object.assign(world.environment, { warn })
    const [one, two] = [1, 2].map((pid) => world.open(pid, [pid, 9], { ttlMs: 20_000 }))
    one?.outbox.next({ pid: 9, msg: 'a heartbeat of Raft', ttlMs: 1_000 })
    two?.outbox.next({ pid: 9, msg: 'hello' })
    world.run(25_000)
    expect(one?.stats().dead).toBe(1)
    expect(warn.mock.calls).toEqual([[expect.stringMatching(/^node 2 .*expired/)]])
    world.end()
  })
})
