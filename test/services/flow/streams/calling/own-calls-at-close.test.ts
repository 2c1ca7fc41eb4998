/** A closing node still serves its own calls to a service that it has stopped offering. */
import { last, map, merge, of, repeat, switchMap, timer } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import { Work, cluster } from '../../cluster.ts'

const Quick = rx.defineRequest({ name: 'quick', request: Work.request, reply: Work.reply })
const Outer = rx.defineRequest({ name: 'outer', request: Work.request, reply: Work.reply })

it.each([
  ['oneOf()', rx.oneOf(), 'complete'],
  ['oneOf({ key })', rx.oneOf({ key: 'a' }), 'REMOTE_ERROR OVERLOADED'],
])('a call to %s from a draining handler ends if the only slot is taken', (_, target, end) =>
  cluster(
    (on, world) => {
      const startsMs: number[] = []
      function work({ msg }: { msg: number }) {
        startsMs.push(world.nowMs)
        return timer(300).pipe(map(() => msg))
      }
      on(1, (node) => rx.handle(node, Work, work, { offer: true, concurrency: 1 }))
      on(1, (node) => {
        const inner = rx.request(node, target, Work, 2).pipe(map(({ msg }) => msg))
        return rx.handle(node, Outer, () => timer(100).pipe(switchMap(() => inner)), {
          offer: true,
        })
      })
      const first = on(2, (node) => rx.request(node, rx.oneOf(), Work, 1), 10)
      const second = on(2, (node) => rx.request(node, rx.oneOf(), Outer, 0), 10)
      world.as(1, (node) => void node.close())
      world.run(2_000)

      expect([first.end, second.end]).toEqual(['complete', end])
      for (const startMs of startsMs.slice(1)) expect(startMs - startsMs[0]!).toBeLessThan(305)
    },
    { peers: 2 },
  ),
)

it('a waiting call delays no call to another service, and its timeout names the cause', () =>
  cluster(
    (on, world) => {
      const offer = { offer: true } as const
      const work = () => timer(300).pipe(map(() => 0))
      on(1, (node) => rx.handle(node, Work, work, { ...offer, concurrency: 1 }))
      on(1, (node) => rx.handle(node, Quick, () => of(0), offer))
      const repliesMs: number[] = []
      on(1, (node) => {
        const waiting = rx.request(node, rx.oneOf(), Work, 0, { timeoutMs: 100 })
        const quick = rx.request(node, rx.oneOf(), Quick, 0).pipe(repeat(50))
        const calls = merge(waiting, quick).pipe(map(() => repliesMs.push(world.nowMs)))
        const outer = () =>
          timer(100).pipe(
            switchMap(() => calls),
            last(),
          )
        return rx.handle(node, Outer, outer, offer)
      })
      on(2, (node) => rx.request(node, rx.oneOf(), Work, 0), 10)
      const outer = on(2, (node) => rx.request(node, rx.oneOf(), Outer, 0), 10)
      world.as(1, (node) => void node.close())
      world.run(2_000)

      expect(repliesMs).toHaveLength(50)
      expect(new Set(repliesMs).size).toBe(1)
      expect(outer.end).toBe('REMOTE_ERROR REQUEST_TIMEOUT')
    },
    { peers: 2 },
  ))
