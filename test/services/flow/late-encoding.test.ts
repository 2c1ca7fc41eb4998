/** Headers and errors are encoded in a later task, where an exception would end the process. */
import { throwError } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { AnyWork, cluster, upTo } from './cluster.ts'

it('sends headers without their symbols', () =>
  cluster((on) => {
    on(2, (node) => rx.handle(node, AnyWork, ({ headers }) => headers, { offer: true }))
    const headers = { user: 'ann', [Symbol('sensitive')]: [] }
    const { values } = on(1, (node) => rx.request(node, rx.oneOf(), AnyWork, 0, { headers }), 200)
    expect(values.map(({ msg }) => msg)).toStrictEqual([{ user: 'ann' }])
  }))

it('fails a call whose headers have become invalid before its subscription', () =>
  cluster((on, world) => {
    on(2, (node) => rx.handle(node, AnyWork, () => 1, { offer: true }))
    const headers = {}
    const call = world.as(1, (node) => rx.request(node, rx.oneOf(), AnyWork, 0, { headers }))
    Object.assign(headers, { roles: new Set() })
    expect(on(1, () => call, 200).end).toBe('INVALID_ARGUMENT')
  }))

it.each([2, rx.oneOf()])(
  'answers a request to %o with an error whose data is just too deep',
  (target) =>
    cluster((on) => {
      const data = upTo(100).reduce<unknown>((inner) => [inner], 0)
      const failure = Object.assign(new Error('no'), { code: 'DEEP', data })
      on(2, (node) => rx.handle(node, AnyWork, () => throwError(() => failure), { offer: true }))
      const { end, error } = on(1, (node) => rx.request(node, target, AnyWork, 0), 200)
      expect([end, error?.message]).toEqual([
        'REMOTE_ERROR DEEP',
        expect.stringContaining('100 levels'),
      ])
    }),
)
