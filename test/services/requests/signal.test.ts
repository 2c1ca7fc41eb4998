/** The option `signal` of `request` and `observe`, and the deadline that a handler's signal carries. */
import { getEventListeners } from 'node:events'
import { NEVER, type Observable, map, switchMap, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { Numbers, type On, Work, cluster, see, upTo } from '../flow/cluster.ts'

const Outer = rx.defineRequest({ name: 'outer', request: Work.request, reply: Work.reply })

/** Node 3 answers after `msg` milliseconds. */
function provide(on: On) {
  const contexts: rx.HandlerContext[] = []
  on(3, (node) => rx.handle(node, Work, ({ msg }, _, context) => (contexts.push(context), timer(msg)), { offer: true }))
  on(3, (node) => rx.serve(node, Numbers, ({ msg }, context) => (contexts.push(context), timer(Number(msg)))))
  return contexts
}

describe.each<[string, (node: rx.ClusterNode, ms: number, signal: AbortSignal) => Observable<unknown>]>([
  ['a request to oneOf', (node, ms, signal) => rx.request(node, rx.oneOf(), Work, ms, { signal })],
  ['a request by pid', (node, ms, signal) => rx.request(node, 3, Work, ms, { signal })],
  ['a plain request', (node, value, signal) => rx.request(node, { pid: 3, msg: { request: 'work', value } }, { signal })],
  ['a stream', (node, ms, signal) => rx.observe(node, rx.oneOf(), Numbers, ms, { signal })],
])('%s', (name, call) => {
  it('errors with the reason of its signal, and is not sent after that', () =>
    cluster((on) => {
      const [contexts, controller] = [provide(on), new AbortController()]
      const running = on(1, (node) => call(node, 1_000, controller.signal))
      const late = on(1, (node) => (controller.abort(new Error('enough')), call(node, 0, controller.signal)))
      expect([running.end, late.end]).toEqual(['enough', 'enough'])
      expect(contexts.map(({ signal }) => signal.aborted)).toEqual([/oneOf|stream/.test(name)])
    }))

  it('shares one listener with the other calls of its signal, and removes it', () =>
    cluster((on, world) => {
      provide(on)
      const { signal } = new AbortController()
      const calls = upTo(20).map(() => on(1, (node) => call(node, 10, signal), 0))
      expect(getEventListeners(signal, 'abort')).toHaveLength(1)
      world.run(100)
      expect([calls.every(({ end }) => end === 'complete'), getEventListeners(signal, 'abort')]).toEqual([true, []])
    }))

  it('times out at the deadline of a handler, and is not sent after it', () =>
    cluster((on, world) => {
      provide(on)
      let signal!: AbortSignal
      on(2, (node) => rx.handle(node, Outer, (_, __, context) => ((signal = context.signal), 0), { offer: true }))
      on(1, (node) => rx.request(node, rx.oneOf(), Outer, 0, { timeoutMs: 500 }), 100)
      world.pause(3)
      const inner = on(2, (node) => call(node, 0, signal), 380)
      expect(inner.end).toBe('open')
      world.run(25)
      expect(inner.end).toBe('REQUEST_TIMEOUT')
      expect(on(2, (node) => call(node, 0, signal), 0).error?.message).toContain('was not sent')
      world.resume(3)
    }))

  it('refuses a controller in place of its signal', () =>
    cluster((_, world) => expect(() => call(world.node(1), 0, new AbortController() as never)).toThrow(/signal: expected an AbortSignal/)))
})

it.each([
  ['oneOf()', 1, rx.oneOf(), 1_000, 9],
  ['a key', 1, rx.oneOf({ key: 'a' }), 1_000, 9],
  ['oneOf() without a timeout', 1, rx.oneOf(), Infinity, undefined],
  ['a pid', 1, 3, 1_000, undefined],
  ['the own pid', 3, 3, 1_000, undefined],
])('the handler of a request to %s knows the time that is left, if there is a deadline', (_, from, target, timeoutMs, tenths) =>
  cluster((on) => {
    const contexts = provide(on)
    on(from, (node) => rx.request(node, target, Work, 500, { timeoutMs }), 100)
    expect(contexts.map(({ remainingMs }) => remainingMs && Math.round(remainingMs / 100))).toEqual([tenths])
  }),
)

it.each([true, false])('an inner call inherits the deadline and the cancellation only with signal: %s', (passes) =>
  cluster((on, world) => {
    const contexts = provide(on)
    on(2, (node) => {
      const inner = (signal: AbortSignal) => see(rx.request(node, rx.oneOf(), Work, 4_000, passes ? { signal } : {}))
      return rx.handle(node, Outer, (_, __, { signal }) => timer(300).pipe(map(() => inner(signal)), switchMap(() => NEVER)), { offer: true })
    })
    const outer = on(1, (node) => rx.request(node, rx.oneOf(), Outer, 0, { timeoutMs: 1_000 }), 400)
    expect(Math.round(Number(contexts[0]?.remainingMs) / 100)).toBe(passes ? 6 : 49)
    world.as(1, () => outer.subscription?.unsubscribe())
    world.run(10)
    expect(contexts[0]?.signal.aborted).toBe(passes)
  }),
)

it.each([
  ['oneOf', 'an attempt', 5_000],
  ['oneOf', 'the wait for a retry', 350],
  ['a pid', 'an attempt', 5_000],
  ['a pid', 'the wait for a retry', 350],
])('a request to %s is not repeated once the deadline has passed during %s', { tags: 'slow' }, (to, _, timeoutMs) =>
  cluster((on) => {
    const contexts = provide(on)
    let signal!: AbortSignal
    on(2, (node) => rx.handle(node, Outer, (_msg, __, context) => ((signal = context.signal), 0), { offer: true }))
    on(1, (node) => rx.request(node, rx.oneOf(), Outer, 0, { timeoutMs: 500 }), 100)
    const options = { signal, timeoutMs, ...(to === 'oneOf' && { idempotent: true }), retry: { count: 9, baseMs: 100, jitter: 0 } }
    const inner = on(2, (node) => rx.request(node, to === 'oneOf' ? rx.oneOf() : 3, Work, 4_000, options), 1_000)
    expect([inner.end, contexts.length]).toEqual(['REQUEST_TIMEOUT', 1])
    expect(inner.error?.message).not.toContain('not sent')
  }),
)
