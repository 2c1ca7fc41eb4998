/** Values and errors that pass through a handler on their way to the caller. */
import { type Observable, identity, map, share } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../src/index.ts'
import { AnyWork, Numbers, type On, cluster, upTo } from './cluster.ts'

describe('a relayed stream with a paused reader', () => {
  const ROWS = 3_000
  function relay(on: On, operator: (source: Observable<number>) => Observable<number>) {
    const source = { pulled: 0 }
    function* rows() {
      while (source.pulled < ROWS) yield source.pulled++
    }
    const options = { demand: 16 }
    on(3, (node) => rx.serve(node, Numbers, rows))
    on(2, (node) =>
      rx.serve(node, Numbers, () => rx.observe(node, 3, Numbers, 0, options).pipe(operator), {
        bufSize: 100,
      }),
    )
    const valve = rx.createValve()
    const pause = valve.pause()
    const seen = on(1, (node) => rx.observe(node, 2, Numbers, 0, { ...options, valve }), 2_000)
    return { source, seen, pause }
  }

  it.each([
    ['as it is', identity],
    ['through an operator', map((value: number) => value)],
  ])('slows its source if it is returned %s', (_, operator) =>
    cluster((on, world) => {
      const { source, seen, pause } = relay(on, operator)
      expect(source.pulled).toBeLessThan(200)
      world.as(1, () => pause.unsubscribe())
      world.run(5_000)
      expect([seen.end, seen.values]).toEqual(['complete', upTo(ROWS)])
    }),
  )

  it('fails alone if it is shared, because others may read on', () =>
    cluster((on, world) => {
      const { seen, pause } = relay(on, share())
      world.as(1, () => pause.unsubscribe())
      world.run(1_000)
      expect(seen.end).toBe('REMOTE_ERROR BUFFER_FULL')
    }))
})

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
