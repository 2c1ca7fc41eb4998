/** Values and errors that pass through a handler on their way to the caller. */
import { Observable, Subscription, concatMap, connect, share, timer } from 'rxjs'
import * as rxjs from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { AnyWork, Numbers, cluster, upTo } from '../cluster.ts'
import { type Operator, expectToSlowItsSource, lookUp, observerOf, relay } from './paused-relay.ts'

describe('a relayed stream with a paused reader', () => {
  it.each<[string, Operator]>([
    ['through connect', connect((shared) => shared.pipe(share()))],
    [
      'through an operator that returns its subscription',
      (source) => new Observable((subscriber) => source.subscribe(observerOf(subscriber))),
    ],
    [
      'through an operator that adds its subscription later',
      (source) =>
        new Observable((subscriber) => {
          const all = new Subscription()
          all.add(timer(5).subscribe(() => all.add(source.subscribe(observerOf(subscriber)))))
          return all
        }),
    ],
  ])('slows its source if it is returned %s', { tags: 'slow' }, (_, operator) => expectToSlowItsSource(operator))

  it.each<[string, Operator, string]>([
    ['share, because others may read on', share(), 'if it relays observe()'],
    [
      'an operator that hides its subscription',
      (source) =>
        new Observable((subscriber) => {
          const hidden = source.subscribe(observerOf(subscriber))
          return () => hidden.unsubscribe()
        }),
      'if it relays observe()',
    ],
    ['concatMap', concatMap(lookUp), 'the relayed stream is paused'],
    ['delay', rxjs.delay(200), 'the relayed stream is paused'],
  ])('fails behind %s, and names the remedy', (_, operator, advice) =>
    cluster((on, world) => {
      const { seen, pause } = relay(on, operator)
      world.as(1, () => pause.unsubscribe())
      world.run(1_000)
      expect(seen.end).toBe('REMOTE_ERROR BUFFER_FULL')
      expect(seen.error?.message).toContain(advice)
      expect(seen.error?.message).toContain('docs/services/requests.md')
    }),
  )
})

it('an Observable that wraps its subscriber, as that of RxJS 6 does, is unsubscribed', () =>
  cluster((on, world) => {
    let running = 0
    const foreign = {
      lift: () => foreign,
      subscribe: () => (running++, { unsubscribe: () => running-- }),
    }
    on(2, (node) => rx.serve(node, Numbers, () => foreign as unknown as Observable<number>))
    const seen = on(1, (node) => rx.observe(node, 2, Numbers, 0))
    expect(running).toBe(1)
    world.as(1, () => seen.subscription?.unsubscribe())
    world.run(50)
    expect(running).toBe(0)
  }))

describe.each([
  [
    'a pid',
    (node: rx.ClusterNode, pid: number): Observable<unknown> => rx.request(node, pid, hop(pid), 0),
  ],
  [
    'oneOf',
    (node: rx.ClusterNode, pid: number): Observable<unknown> =>
      rx.request(node, rx.oneOf(), hop(pid), 0),
  ],
  [
    'a stream',
    (node: rx.ClusterNode, pid: number): Observable<unknown> => rx.observe(node, pid, Numbers, 0),
  ],
])('the error of a handler behind %s', (_, call) => {
  /** Returns what node 1 learns of an error that is thrown `hops` nodes further. */
  function causeOf(thrown: object, hops: number) {
    let error: Error | undefined
    cluster(
      (on) => {
        for (const pid of upTo(hops).map((index) => index + 2)) {
          const work = (node: rx.ClusterNode) => {
            if (pid <= hops) return call(node, pid + 1) as Observable<number>
            throw Object.assign(new Error('no such user'), thrown)
          }
          const failed = () => undefined
          on(pid, (node) => rx.handle(node, hop(pid), () => work(node), { offer: true, failed }))
          on(pid, (node) => rx.serve(node, Numbers, () => work(node), { failed }))
        }
        error = on(1, (node) => call(node, 2), 200).error
      },
      { peers: 4 },
    )
    expect(error).toMatchObject({ code: 'REMOTE_ERROR' })
    return error?.cause
  }
  const data = { user: 'ann', tried: [1, 2] }

  it('has its code and data, and no other fields', () => {
    const cause = causeOf({ code: 'NOT_FOUND', data, secret: 1 }, 1)
    expect(cause).toEqual({ code: 'NOT_FOUND', message: 'no such user', data })
  })

  it.each([
    ['NOT_FOUND', 2],
    ['NOT_FOUND', 3],
    [404, 1],
    [404, 3],
  ])('keeps the code %s and its data over %i hops', (code, hops) => {
    expect(causeOf({ code, data }, hops)).toMatchObject({
      code: hops === 1 ? 'HANDLER_FAILED' : 'REMOTE_ERROR',
      cause: { code, message: 'no such user' },
      data,
    })
  })

  it('says that its data was too large', () => {
    const cause = causeOf({ code: 'NOT_FOUND', data: 'x'.repeat(100_000) }, 1)
    expect(cause).toEqual({ code: 'NOT_FOUND', message: expect.stringContaining('too large') })
  })
})

function hop(pid: number) {
  return rx.defineRequest({ name: `hop ${pid}`, request: AnyWork.request, reply: AnyWork.reply })
}
