/** Rules of stalls and returns that look arbitrary in the source. Each test shows what one of them prevents. */
import { interval, map, take } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import type { World } from '../../../src/testing.ts'
import { collectWarnings } from '../../api/kit.ts'
import { News, cluster, upTo } from './cluster.ts'

/** Long enough to count as a stall, and too short for a loss. */
const SHORT_STALL_MS = 4_000

function stall(world: World, pid: number, ms: number) {
  world.pause(pid)
  world.run(ms)
  world.resume(pid)
}

/** Node 1 publishes 40 numbers in 20 s. Returns those that node 2 hears. No node is ever left alone. */
function heardThrough(faults: (world: World) => void) {
  let heard: number[] = []
  cluster(
    (on, world) => {
      on(1, (node) => node.deadLetters, 0)
      for (const pid of [1, 3, 4]) on(pid, (node) => rx.listen(node, News, 'other', { missed() {} }), 0)
      heard = on(2, (node) => rx.listen(node, News, 'a', { missed() {} }).pipe(map(({ msg }) => msg)), 1_000).values
      on(1, (node) => interval(500).pipe(take(40), rx.publish(node, News, 'a')), 1_100)
      faults(world)
      world.run(5_000)
    },
    { peers: 4 },
  )
  return heard
}

describe('StallClock.explainsLoss', () => {
  it('links that fall silent just after a stall are lost over 10 s after it, and still get a replay', () => {
    const heard = heardThrough((world) => {
      stall(world, 2, SHORT_STALL_MS)
      world.run(3_000)
      world.partition([1, 3], [2, 4])
      world.run(20_000)
      world.heal()
    })
    expect(heard).toEqual(upTo(40))
  })

  it('a connection that breaks 7 s after a stall is not taken for a crash', () => {
    const heard = heardThrough((world) => {
      stall(world, 1, SHORT_STALL_MS)
      world.run(7_000)
      world.inject('reset 1-2')
      stall(world, 2, 20_000)
    })
    expect(heard).toEqual(upTo(40))
  })
})

describe('StallClock.mayHaveBeenLost', () => {
  it('after a short stall, a new publisher is no gap', () =>
    cluster(
      (on, world) => {
        const gaps: rx.Missed[] = []
        const { values } = on(2, (node) => rx.listen(node, News, '>', { missed: (gap) => void gaps.push(gap) }), 1_000)
        on(3, (node) => rx.listen(node, News), 1_000)
        stall(world, 2, SHORT_STALL_MS)
        world.run(2_000)
        on(1, (node) => interval(200).pipe(take(3), rx.publish(node, News, 'a')), 1_000)
        expect([values.map(({ msg }) => msg), gaps]).toEqual([upTo(3), []])
      },
    ))

  it('a short stall is not blamed for the crash of a publisher', () => {
    const warnings = collectWarnings()
    cluster((on, world) => {
      on(2, (node) => rx.listen(node, News), 500)
      on(1, (node) => interval(200).pipe(rx.publish(node, News, 'a')), 1_000)
      stall(world, 2, SHORT_STALL_MS)
      world.run(2_000)
      world.crash(1)
      world.run(15_000)
    })
    expect(warnings).toEqual([])
  })
})

describe('the time at which a FlowPeer was last heard', () => {
  it.each(['resume 1', 'resume 1 inbox-first'])(
    "a message that has waited in its socket until '%s' does not make its sender's stall look like a crash",
    (resume) => {
      const heard = heardThrough((world) => {
        // Late in a tick, because the time is known only to within two ticks.
        world.run(700)
        world.pause(1)
        world.as(2, (node) => rx.publishOne(node, News, 'other', 0))
        world.run(10)
        world.pause(2)
        world.run(2_000)
        world.inject(resume)
        world.run(3_500)
        // As a transport closes a connection that has been silent for 5.5 s.
        world.inject('reset 1-2')
        world.run(20_000)
        world.resume(2)
      })
      expect(heard).toEqual(upTo(40))
    },
  )
})
