/** `whenTracked`: when it emits true, the followers have the entry. */
import { NEVER, map, of } from 'rxjs'
import { describe, expect, it, vi } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import type { World } from '../../../../src/testing.ts'
import { onBus } from '../bus/on-bus.ts'
import { News, type On, Online, cluster, viewOf } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const enter = (on: On, pid = 1) => on(pid, (node) => of(7).pipe(rx.track(node, Online, 'ann')), 0)
const wait = (node: rx.ClusterNode) => rx.whenTracked(node, Online, 'ann', { timeoutMs: 2_000 })
const follow = (on: On, pid: number) => on(pid, (node) => rx.presence(node, Online), 8_000).values

function withRoster(body: (on: On, world: World) => void) {
  withBus({ hasRoster: true })
  cluster(body)
}

describe.each([
  ['a mesh', cluster],
  ['a lazy bus', onBus],
  ['a bus with a roster', withRoster],
])('on %s', (_, run) => {
  it('waits for the slowest follower, also after a quiet time', () =>
    run((on, world) => {
      const views = [follow(on, 2), follow(on, 3)]
      world.inject('delay 100ms 1>3')
      for (const _ of ['first', 'later']) {
        const entry = enter(on)
        const { values } = on(
          1,
          (node) => wait(node).pipe(map((is) => [is, ...views.map(viewOf)])),
          2_000,
        )
        expect(values).toEqual([[true, ['ann=7'], ['ann=7']]])
        world.as(1, () => entry.subscription?.unsubscribe())
        world.run(10_000)
      }
    }))

  it.each([1, 2])('waits until the busy node %i has had time for its subscribers', (pid) =>
    run((on, world) => {
      const view = follow(on, pid)
      const { slicer } = flowOf('test', world.node(pid)).mesh
      const jobs: (() => void)[] = []
      const { begin } = slicer
      Object.assign(slicer, { begin: () => false, defer: (job: () => void) => jobs.push(job) })
      enter(on)
      const { values } = on(1, wait, 500)
      expect([values, viewOf(view)]).toEqual([[], []])
      slicer.begin = begin
      world.as(pid, () => jobs.forEach((job) => job()))
      world.run(100)
      expect([values, viewOf(view)]).toEqual([[true], ['ann=7']])
    }),
  )

  it('does not wait for a follower that has crashed', () =>
    run((on, world) => {
      follow(on, 2)
      world.crash(2)
      enter(on)
      expect(on(1, wait, 500).values).toEqual([true])
    }))
})

it.each<[string, (on: On) => unknown]>([
  ['was never tracked', () => undefined],
  ['has no value yet', (on) => on(1, (node) => NEVER.pipe(rx.track(node, Online, 'ann')))],
  ['has ended', (on) => enter(on).subscription?.unsubscribe()],
  ['is of another node', (on) => enter(on, 2)],
])('emits false at once for an entry that %s', (_, prepare) =>
  cluster((on, world) => {
    world.as(1, () => prepare(on))
    follow(on, 1)
    expect(on(1, wait, 0)).toMatchObject({ values: [false], end: 'complete' })
  }),
)

it.each([0, 15_000])('waits for a connection that is reset, after a stall of %i ms', (ms) =>
  cluster((on, world) => {
    follow(on, 1)
    const view = follow(on, 2)
    world.pause(1)
    world.run(ms)
    world.inject('reset 1-2')
    world.resume(1)
    enter(on)
    const { values } = on(1, (node) => wait(node).pipe(map((is) => [is, viewOf(view)])), 2_000)
    expect(values).toEqual([[true, ['ann=7']]])
  }),
)

it('waits only briefly for a connected follower that crashes', () =>
  cluster((on, world) => {
    follow(on, 1)
    follow(on, 2)
    world.crash(2)
    enter(on)
    expect(on(1, wait, 1_000).values).toEqual([true])
  }))

it('after a long stall, waits for a follower that is slow to reconnect', () =>
  cluster((on, world) => {
    follow(on, 1)
    const view = follow(on, 2)
    world.pause(1)
    world.run(15_000)
    world.inject('reset 1-2; delay 100ms')
    world.resume(1)
    enter(on)
    const { values } = on(1, (node) => wait(node).pipe(map((is) => [is, viewOf(view)])), 2_000)
    expect(values).toEqual([[true, ['ann=7']]])
  }))

it("a busy follower's late answer does not undo a newer confirmation", () =>
  cluster((on, world) => {
    follow(on, 2)
    follow(on, 3)
    const { slicer } = flowOf('test', world.node(2)).mesh
    const jobs: (() => void)[] = []
    const { begin } = slicer
    Object.assign(slicer, { begin: () => false, defer: (job: () => void) => jobs.push(job) })
    enter(on)
    expect(on(1, wait, 2_001).values).toEqual([false])
    world.inject('delay 500ms 3>1')
    const ready = vi.fn()
    on(1, (node) => rx.listen(node, News, '>', { ready }), 100)
    slicer.begin = begin
    world.as(2, () => jobs.forEach((job) => job()))
    world.run(1_000)
    expect(ready).toHaveBeenCalledOnce()
  }))

it('emits false if another entry has replaced the awaited one', () =>
  cluster((on, world) => {
    follow(on, 2)
    const entry = enter(on)
    const { values } = on(1, wait, 0)
    world.as(1, () => entry.subscription?.unsubscribe())
    enter(on)
    world.run(100)
    expect(values).toEqual([false])
  }))

it('emits false at its timeout, and at a close', () =>
  cluster((on, world) => {
    follow(on, 1)
    follow(on, 2)
    world.pause(2)
    enter(on)
    expect(on(1, wait, 2_001).values).toEqual([false])
    const { values } = on(1, wait)
    world.as(1, (node) => void node.close())
    world.run(50)
    expect(values).toEqual([false])
  }))

it('refuses wrong arguments, and is named by whenShared', () =>
  cluster((_, world) => {
    const node = world.node(1)
    expect(() => rx.whenTracked(node, News as never, 'ann')).toThrow(
      'expected the result of definePresence',
    )
    expect(() => rx.whenTracked(node, Online, 7 as never)).toThrow('whenTracked: key')
    expect(() => rx.whenTracked(node, Online, 'ann', { timeoutMs: -1 })).toThrow('timeoutMs')
    expect(() => rx.whenShared(node, Online as never, 'ann')).toThrow('use whenTracked')
  }))
