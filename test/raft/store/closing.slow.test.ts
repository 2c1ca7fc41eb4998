/** Leases and locks under load, and when their store or node closes. */
import * as rx from 'rxjs'
import { describe, expect, it } from 'vitest'
import { type SimulatedGroup, withGroup } from './simulated-group.ts'
import '../../support/refuse-warnings.ts'

const LONG = { ttlMs: 60_000 }

it('leases are renewed and expire while the leader has maxPending writes', () => {
  withGroup({ store: { maxPending: 5 } }, (group) => {
    const { leader, world } = group
    const own = group.record(leader, (store) => store.lease(2_000))
    group.call(5, (store) => store.lock('job', { ttlMs: 3_000 }))
    world.inject('delay 20ms')
    const writes = group.record(leader, (store) =>
      rx.range(0, 5_000).pipe(rx.mergeMap((at) => store.put('a', at), 5)),
    )
    world.crash(5)
    group.first(
      group.record(leader, (store) => store.lock('job', LONG)),
      'the lock',
      4_700,
    )
    expect([own.hasEnded, writes.hasEnded]).toEqual([false, false])
  })
})

describe.each<[string, (group: SimulatedGroup) => number]>([
  ['the leader', (group) => group.leader],
  ['a follower', (group) => (group.leader % 3) + 1],
  ['a client', () => 5],
])('at %s', (_, choose) => {
  it.each([
    ['store', 'singleton'],
    ['store', 'lock'],
    ['node', 'singleton'],
    ['node', 'lock'],
  ])('closing the %s stops the work of a %s, then hands it over within a second', (what, call) => {
    withGroup({}, (group) => {
      const pid = choose(group)
      const node = group.world.node(pid)
      let running = 0
      const work = () =>
        rx.NEVER.pipe(
          rx.startWith(++running),
          rx.finalize(() => running--),
        )
      const own = group.record(pid, (store) => {
        const job =
          call === 'lock'
            ? store.lock('job', LONG).pipe(rx.switchMap(work))
            : store.singleton('job', work, LONG)
        return job.pipe(rx.takeUntil(node.closed))
      })
      const lease = group.call(pid, (store) => store.lease(60_000))
      group.call(pid, (store) => store.put('present', 1, { lease }))
      const queued = group.record(pid, (store) => store.lock('job', LONG))
      const watch = group.record(pid, (store) => store.watch('').pipe(rx.takeUntil(store.closing)))
      group.world.run(100)
      const next = group.record(6, (store) => store.singleton('job', work, LONG))
      group.world.run(500)
      if (what === 'store') group.close(pid)
      else group.world.as(pid, () => void node.close())
      expect(group.first(next, 'the next holder', 1_000)).toBe(1)
      expect(group.call(6, (store) => store.get('present'))).toBeUndefined()
      group.world.run(1_000)
      expect([own.hasEnded, own.error?.code]).toEqual([
        true,
        what === 'store' ? 'CLOSED' : undefined,
      ])
      expect([queued.values, queued.error?.code]).toEqual([[], 'CLOSED'])
      expect([watch.hasEnded, watch.error]).toEqual([true, undefined])
    })
  })
})

it('a plain lock stays held, without an error, while its node is slow to close', () => {
  withGroup({}, (group) => {
    const { closed } = group.world.node(5)
    const own = group.record(5, (store) => store.lock('job', LONG).pipe(rx.takeUntil(closed)))
    group.first(own)
    const next = group.record(6, (store) => store.lock('job', LONG))
    group.world.inject('pause 4')
    group.world.as(5, (node) => {
      node.outbox.next({ pid: 4, msg: 'never acknowledged' })
      void node.close()
    })
    group.until('the end of the node', () => own.hasEnded)
    expect([own.error, next.values]).toEqual([undefined, []])
    group.first(next, 'the next holder', 1_000)
  })
})
