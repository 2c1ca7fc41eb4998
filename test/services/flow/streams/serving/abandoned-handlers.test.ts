/** Handlers that do not settle after their callers have left. */
import { type Observable, Subject, of, take } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import { Numbers, Work, cluster } from '../../cluster.ts'
import { warningsOf } from '../../warnings-of.ts'

describe.each(['stream', 'request'] as const)('a %s whose handler never settles', (kind) => {
  const name = kind === 'stream' ? 'stream "numbers"' : 'request "work"'
  const call = (node: rx.ClusterNode, target: rx.OneOf | number = rx.oneOf({ key: 'a' })): Observable<unknown> =>
    kind === 'stream'
      ? rx.observe(node, target, Numbers, 0, { timeoutMs: 500 }).pipe(take(1))
      : rx.request(node, target, Work, 0, { timeoutMs: 500 })

  /** The first call waits until the test settles it. Later ones are answered at once. */
  function stuckOnce(options: Pick<rx.ServeOptions, 'concurrency' | 'abandonAfterMs' | 'until'>) {
    const stuck: { settle?: (value: number) => void } = {}
    // Stands for a promise, which the simulator refuses.
    // oxlint-disable-next-line unicorn/no-thenable
    const pending = { then: (resolve: () => void) => void (stuck.settle = resolve) }
    const handler = () => (stuck.settle ? of(7) : (pending as unknown as PromiseLike<number>))
    const provide = (node: rx.ClusterNode): Observable<unknown> =>
      kind === 'stream'
        ? rx.serve(node, Numbers, handler, options)
        : rx.handle(node, Work, handler, { ...options, offer: true })
    return { stuck, provide }
  }

  it('keeps its slot, and the refusals and one warning name both remedies', () =>
    cluster((on, world) => {
      const warnings = warningsOf(world.node(2))
      on(2, stuckOnce({ concurrency: 1 }).provide)
      on(1, call).subscription?.unsubscribe()
      world.run(9_900)
      expect(warnings).toEqual([])
      world.run(200)
      const remedies = /`signal`.*abandonAfterMs/
      expect(warnings).toEqual([expect.stringMatching(remedies)])
      expect(warnings[0]).toContain(name)
      for (const target of [2, rx.oneOf(), rx.oneOf({ key: 'a' })]) {
        const { end, error } = on(1, (node) => call(node, target), 20_000)
        expect([end, error?.message]).toEqual([
          expect.stringContaining('OVERLOADED'),
          expect.stringMatching(remedies),
        ])
      }
      expect(warnings).toHaveLength(1)
    }))

  it.each([0, 300, 15_000])('frees its slot, once, with abandonAfterMs: %i', (abandonAfterMs) =>
    cluster((on, world) => {
      const warnings = warningsOf(world.node(2))
      const { stuck, provide } = stuckOnce({ concurrency: 1, abandonAfterMs })
      const provided = on(2, provide)
      on(1, call).subscription?.unsubscribe()
      if (abandonAfterMs > 0) {
        world.run(abandonAfterMs - 40)
        expect(on(1, call).end).toBe('OVERLOADED')
      }
      expect(on(1, call).end).toBe('complete')
      world.as(2, () => stuck.settle?.(1))
      delete stuck.settle
      on(1, call)
      expect([on(1, call).end, provided.end, warnings]).toEqual(['OVERLOADED', 'open', []])
    }),
  )

  it.each([
    [undefined, 'open'],
    [300, 'complete'],
  ])('with abandonAfterMs: %s leaves the drain %s', (abandonAfterMs, end) =>
    cluster((on, world) => {
      const until = new Subject<void>()
      const provided = on(2, stuckOnce({ abandonAfterMs, until }).provide)
      on(1, call).subscription?.unsubscribe()
      world.as(2, () => until.next())
      world.run(250)
      expect(provided.end).toBe('open')
      world.run(100)
      expect(provided.end).toBe(end)
    }),
  )
})
