/** `connect: 'lazy'`. The scenario `delivery` adds random faults. */
import { filter, map, timer } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import * as rx from '../../src/index.ts'
import { parseRecording, renderRecording } from '../../src/node/recording/recording-text.ts'
import type { SimWorld } from '../../src/testing/simulation/sim-world.ts'
import { Work, cluster, upTo } from '../services/flow/cluster.ts'
import { withGroup } from '../raft/store/simulated-group.ts'
import { SimConnection } from '../../src/testing/simulation/network/sim-connection.ts'

const limits = { connect: 'lazy', idleMs: 1_000, recordEvents: 50 } as const
const lazy = (body: Parameters<typeof cluster>[0]) => cluster(body, { limits })
const states = (node: rx.ClusterNode) => [...node.links.value.values()].map(({ state }) => state)

it('opens a session at the first envelope, and has no timer once it has ended', () =>
  lazy((on, world) => {
    const node = world.node(1)
    const inbox = on(2, (other) => other.inbox)
    expect([on(1, () => node.ready()).end, states(node)]).toEqual(['complete', ['idle', 'idle']])
    const health = on(1, () => node.links.pipe(map(() => rx.health(node, { min: 2 }).ready)))
    on(1, () => node.deliver({ pid: 2, msg: 'first' }), 990)
    expect([inbox.values.length, states(node), states(world.node(2))]).toEqual([
      1,
      ['up', 'idle'],
      ['idle', 'idle'],
    ])
    world.run(300)
    expect(states(node)).toEqual(['idle', 'idle'])
    expect(health.values).not.toContain(false)
    expect([...node.stats().peers.values()]).toMatchObject([{ delivered: 1 }, { sent: 0 }])
    expect(rx.metricsText(node)).toMatch(/state="idle"} 2/)
    expect(parseRecording(renderRecording(node.recording()!)).events.at(-1)).toMatchObject({
      state: 'idle',
    })
    // The simulation's own audit runs every 5 s.
    world.run(4_000)
    expect((world as SimWorld).clock.step(9_999)).toBe(false)
  }))

it('keeps the order across sessions, also when the application sends as one ends', () =>
  lazy((on) => {
    const inboxes = [2, 3].map((pid) => on(pid, (node) => node.channel('side').inbox))
    const ends = on(1, (node) =>
      node.events.pipe(
        filter((event) => event.type === 'link' && event.state === 'idle' && event.pid === 2),
        map(
          (_, at) =>
            at < 19 && node.channel('side').outbox.next({ pid: rx.BROADCAST, msg: at + 1 }),
        ),
      ),
    )
    on(1, (node) => node.channel('side').deliver({ pid: rx.BROADCAST, msg: 0 }), 40_000)
    expect(ends.values).toHaveLength(20)
    for (const { values } of inboxes) expect(values.map(({ msg }) => msg)).toEqual(upTo(20))
  }))

it('stays connected while a request or an envelope waits', () =>
  lazy((on, world) => {
    on(2, (node) => rx.handle(node, Work, () => timer(60_000)))
    const pause = world.as(3, (node) => node.pause())
    const asked = on(1, (node) => rx.request(node, 2, Work, 0, { timeoutMs: 90_000 }))
    const held = on(1, (node) => node.deliver({ pid: 3, msg: 0 }), 10_000)
    world.crash(2)
    world.as(3, () => pause.unsubscribe())
    world.run(100)
    expect([asked.end, held.end]).toEqual(['PEER_DOWN', 'complete'])
    world.run(2_000)
    expect(states(world.node(1))).toEqual(['idle', 'idle'])
  }))

it('notices that an idle peer has restarted, and refuses one that was removed', () =>
  lazy((on, world) => {
    const restarts = on(1, (node) =>
      node.events.pipe(filter(({ type }) => type === 'peer-restarted')),
    )
    for (const [from, pid] of [
      [1, 2],
      [1, 2],
      [2, 1],
    ] as const) {
      expect(on(from, (node) => node.deliver({ pid, msg: 0 }), 2_000).end).toBe('complete')
      world.crash(2)
      world.restart(2)
      world.run(100)
    }
    expect(restarts.values).toHaveLength(2)
    world.as(1, (node) => node.peers.next(new Map()))
    expect(on(1, (node) => node.deliver({ pid: 2, msg: 0 })).error?.message).toContain(
      'unknown-pid',
    )
    expect(world.node(1).stats()).toMatchObject({ sent: 3, delivered: 2, peers: new Map() })
  }))

it('keeps the replicas of a group connected, and lets its clients rest', () =>
  withGroup({ limits }, (group) => {
    group.call(5, (store) => store.put('key', 1))
    group.world.run(10_000)
    for (const pid of [1, 2, 3])
      expect(states(group.world.node(pid))).toEqual(['up', 'up', 'idle', 'idle', 'idle'])
    expect(new Set(states(group.world.node(5)))).toEqual(new Set(['idle']))
    group.world.crash(group.leader)
    expect(group.call(5, (store) => store.get('key'))?.value).toBe(1)
  }))

it('pings a peer only while something waits for it', () =>
  cluster(
    (on, world) => {
      on(2, (node) => rx.handle(node, Work, () => timer(60_000)))
      on(1, (node) => rx.request(node, 2, Work, 0, { timeoutMs: 90_000 }))
      on(1, (node) => node.deliver({ pid: 3, msg: 0 }))
      const send = vi.spyOn(SimConnection.prototype, 'send')
      onTestFinished(() => send.mockRestore())
      world.run(31_000)
      expect(send).toHaveBeenCalledTimes(10)
      world.pause(3)
      const next = on(1, (node) => node.deliver({ pid: 3, msg: 1 }))
      world.crash(3)
      world.restart(3)
      world.run(5_000)
      expect(next.end).toBe('complete')
      expect(on(1, (node) => node.deliver({ pid: 3, msg: 2 })).end).toBe('complete')
    },
    { limits: { connect: 'lazy' } },
  ))
