/** An async handler that returns an Observable acts like one that returns it directly. */
import { BehaviorSubject, type Observable, Subject, defer, map, of, throwError } from 'rxjs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { OPERATIONS } from '../../../src/common/runtime/diagnostics.ts'
import * as rx from '../../../src/index.ts'
import { simulateAsync } from '../../../src/testing.ts'
import { AnyWork, Anything, Work, see } from '../flow/cluster.ts'

type OnNode<T> = (node: rx.ClusterNode) => T
type Provide = (node: rx.ClusterNode, handler: () => Promise<unknown>) => Observable<unknown>

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const handle: Provide = (node, handler) => rx.handle(node, AnyWork, handler, { offer: true })
const ask = (target: number | rx.OneOf) => (node: rx.ClusterNode) =>
  rx.request(node, target, AnyWork, 0).pipe(map(({ msg }) => msg))
const KINDS: [string, Provide, OnNode<Observable<unknown>>][] = [
  [
    'serve',
    (node, handler) => rx.serve(node, Anything, handler),
    (node) => rx.observe(node, 2, Anything, 0),
  ],
  ['handle by pid', handle, ask(2)],
  ['handle through oneOf', handle, ask(rx.oneOf())],
  ['replyWith', (node, handler) => node.inbox.pipe(rx.replyWith(node, handler)), ask(2)],
]

describe.each([false, true])('with tracing %s', (isTraced) => {
  describe.each(KINDS)('%s', (_, provide, call) => {
    /** The handler resolves after 100 ms, and its provider ends after `endMs`. */
    function outcomeOf(resultOf: OnNode<unknown>, endMs = 1_000) {
      const onStart = () => {}
      if (isTraced) OPERATIONS.reply.start.subscribe(onStart)
      onTestFinished(() => void OPERATIONS.reply.start.unsubscribe(onStart))
      return simulateAsync({ peers: 3, connected: true, strict: false }, async (world) => {
        world.as(3, (node) => rx.handle(node, Work, ({ msg }) => 2 * msg).subscribe())
        const provider = world.as(2, (node) =>
          provide(node, () => sleep(100).then(() => resultOf(node))).subscribe(),
        )
        await world.sleep(100)
        const seen = world.as(1, (node) => see(call(node)))
        await world.sleep(endMs)
        world.as(2, () => provider.unsubscribe())
        await world.sleep(6_000)
        return seen
      })
    }
    const double = (node: rx.ClusterNode) =>
      rx.request(node, 3, Work, 4).pipe(map(({ msg }) => msg))

    it('sends the values of a pipe, and unsubscribes in the end', async () => {
      const state = new BehaviorSubject({ ann: 1, bob: 2 })
      const { values } = await outcomeOf(() => state.pipe(map(({ ann }) => ann)))
      expect([values, state.observed]).toEqual([[1], false])
    })

    it('passes an error on', async () => {
      const { end } = await outcomeOf(() =>
        throwError(() => Object.assign(new Error('no'), { code: 'NO' })),
      )
      expect(end).toBe('REMOTE_ERROR NO')
    })

    it('runs a call', async () => {
      expect(await outcomeOf(double)).toMatchObject({ values: [8], end: 'complete' })
    })

    it('answers once a change is durable', async () => {
      const save = async (node: rx.ClusterNode) => {
        const state = await new Promise<rx.DurableState<number>>((resolve) =>
          rx.durableState(node, 'state', 0).subscribe(resolve),
        )
        return state.save(7)
      }
      const { values, error } = await outcomeOf(save)
      expect([values, error]).toEqual([[7], undefined])
    })

    it('sends a subclass with fields as data', async () => {
      class Session extends Subject<never> {
        id = 1
      }
      expect((await outcomeOf(() => new Session())).values).toStrictEqual([{ id: 1 }])
    })

    it('neither subscribes nor warns after a cancellation', async () => {
      let subscriptions = 0
      await outcomeOf(() => defer(() => of(subscriptions++)), 50)
      expect(subscriptions).toBe(0)
      expect((await outcomeOf(double, 50)).values).toEqual([])
    })
  })
})
