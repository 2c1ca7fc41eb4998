/** Overload behind a gateway and behind a hidden timeout, and what the caller learns of an error. */
import * as t from 'io-ts'
import { concat, concatMap, defer, last, map, merge, of, retry, throwError, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import { HiddenTimeout } from '../../../../../src/services/flow/streams/shedding/hidden-timeout.ts'
import { allowWarnings } from '../../../../support/warnings.ts'
import { AnyWork, Numbers, type On, Work, cluster, upTo } from '../../cluster.ts'
import { ask, count, offer } from '../../offered-load.ts'

const Page = rx.defineRequest({ name: 'page', request: t.number, reply: t.unknown })

describe('a gateway whose handler makes three calls', () => {
  /** Page n asks for 10n and 10n + 1 at once, and for 10n + 2 after the first answer. */
  function startsOf(perSecond: number, { shed = true, passesSignal = true } = {}) {
    const [asked, started] = [[], []] as [number[], number[]]
    cluster((on, world) => {
      const work = ({ msg }: rx.Envelope<number>) => (started.push(msg), timer(100))
      on(1, (node) => rx.handle(node, Work, work, { offer: true, concurrency: 1, shed }))
      on(2, (node) => {
        const page = ({ msg }: rx.Envelope<number>, _: unknown, { signal }: rx.HandlerContext) => {
          const call = (at: number) =>
            defer(() => (asked.push(10 * msg + at), rx.request(node, rx.oneOf(), Work, 10 * msg + at, passesSignal ? { signal } : {})))
          return merge(concat(call(0), call(2)), timer(150).pipe(concatMap(() => call(1)))).pipe(last(), map(() => msg))
        }
        return rx.handle(node, Page, page, { offer: true })
      })
      offer(world, perSecond, 20_000, (at) => on(3, (node) => rx.request(node, rx.oneOf(), Page, at, { timeoutMs: 2_000 }), 0))
    })
    const inOrder = asked.filter((one) => started.includes(one))
    const byPage = (calls: number[]) => calls.toSorted((a, b) => Math.floor(a / 10) - Math.floor(b / 10))
    return { isInOrder: `${inOrder}` === `${started}`, keepsOrderOfHandlers: `${byPage(inOrder)}` === `${byPage(started)}` }
  }

  it('lets later calls go ahead under overload, in the order of their handler', () => {
    allowWarnings(/handler/)
    expect(startsOf(7)).toEqual({ isInOrder: false, keepsOrderOfHandlers: true })
  })

  it.each([
    ['without overload', 3.4, {}],
    ['with shed: false', 7, { shed: false }],
    ['without its signal', 7, { passesSignal: false }],
  ])('keeps the order of all calls %s', { tags: 'slow' }, (_, perSecond, options) => {
    allowWarnings(/handler/)
    expect(startsOf(perSecond, options).isInOrder).toBe(true)
  })
})

describe('departures', () => {
  const verdictsOf = (ages: number[], timeout = new HiddenTimeout()) => ages.map((age) => timeout.left(age))
  const jittered = (length: number, ms: number) => upTo(length).map((at) => ms + ((at * 7) % 30))

  it('at one age show a timeout, despite late timers and a few early ones', () => {
    expect(verdictsOf([...jittered(20, 1_000), 500, ...jittered(40, 1_000)]).indexOf(true)).toBe(49)
  })

  it('show none while calls are answered later', () => {
    const timeout = new HiddenTimeout()
    const rounds = upTo(10).map(() => (timeout.answered(1_100), verdictsOf(jittered(20, 1_000), timeout)))
    expect(rounds.flat()).not.toContain(true)
  })

  it('show a timeout that was shortened', () => {
    expect(verdictsOf([...jittered(500, 2_000), ...jittered(150, 1_000)]).at(-1)).toBe(true)
  })
})

describe('during a deploy', () => {
  /** Nodes 1 to 3 take only numbers, and node 4 takes anything, slowly. */
  function deploy(on: On) {
    for (const pid of [1, 2, 3]) on(pid, (node) => rx.handle(node, Work, () => of(pid), { offer: true, concurrency: 2, rejected: () => undefined }))
    return on(4, (node) => rx.handle(node, AnyWork, () => timer(100).pipe(map(() => 4)), { offer: true, concurrency: 2 }))
  }
  const newCall = (node: rx.ClusterNode, options = {}) => rx.request(node, rx.oneOf(), AnyWork, 'new', options)

  it.each([
    ['the option', (node: rx.ClusterNode) => newCall(node, { retry: 3 })],
    ['the operator', (node: rx.ClusterNode) => newCall(node).pipe(retry(3))],
  ])('retries by %s wait for the one new provider, and hold up no other call', { tags: 'slow' }, (_, call) =>
    cluster(
      (on, world) => {
        deploy(on)
        const calls = upTo(40).map(() => on(5, call, 0))
        world.run(1_000)
        const other = ask(on, 5, 1)
        world.run(50)
        expect([other.end, count(calls, 'open') > 10]).toEqual(['complete', true])
        world.run(3_000)
        expect(count(calls, 'complete')).toBe(40)
      },
      { peers: 5 },
    ),
  )

  it('a call that every provider rejects fails with that error, also if the last hope leaves', () =>
    cluster(
      (on, world) => {
        const newer = deploy(on)
        const calls = upTo(40).map(() => on(5, (node) => newCall(node, { retry: 5 }), 0))
        world.run(1_000)
        world.as(4, () => newer.subscription?.unsubscribe())
        world.run(3_000)
        expect(count(calls, 'REMOTE_ERROR REQUEST_INVALID')).toBeGreaterThan(10)
        expect(count(calls, 'open')).toBe(0)
      },
      { peers: 5 },
    ))
})

describe('an error', () => {
  it.each([
    ['a code', { code: 'OUT_OF_STOCK', data: { left: 2 } }],
    ['a numeric code', { code: 404 }],
  ])('with %s names the call of each hop, and keeps what was thrown', (_, fields) =>
    cluster((on) => {
      const failed = () => undefined
      on(1, (node) => rx.handle(node, Work, () => throwError(() => Object.assign(new Error('none'), fields)), { failed }))
      on(2, (node) => rx.handle(node, Page, () => rx.request(node, 1, Work, 1), { offer: true, failed }))
      const { error } = on(3, (node) => rx.request(node, rx.oneOf(), Page, 1))
      expect(error).toMatchObject({ service: 'page', cause: { code: 'REMOTE_ERROR', cause: { message: 'none' } } })
      expect(error?.message).toMatch(/^request "page" failed: peer 2 .*: request "work" failed: peer 1 .*: none$/)
      expect(rx.originalError(error)).toEqual({ message: 'none', ...fields })
      expect(rx.originalError(on(3, (node) => rx.request(node, 1, Work, 1)).error)).toEqual({ message: 'none', ...fields })
    }),
  )

  it('of the library names its call too, and has no original', () =>
    cluster((on) => {
      const timeoutMs = 20
      const errors = [
        on(1, (node) => rx.request(node, 2, Work, 1, { timeoutMs })).error,
        on(1, (node) => rx.request(node, rx.oneOf(), Work, 1, { timeoutMs })).error,
        on(1, (node) => rx.observe(node, rx.oneOf(), Numbers, 1, { timeoutMs })).error,
      ] as rx.ClusterError[]
      expect(errors.map(({ service }) => service)).toEqual(['work', 'work', 'numbers'])
      expect([...errors, null, 'text'].map(rx.originalError)).toEqual(Array(5).fill(undefined))
    }))
})
