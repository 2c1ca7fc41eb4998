/** Nodes 1 to 3 are members. Node 9 is an occasional client, absent until a test starts it. */
import * as t from 'io-ts'
import { expect, it } from 'vitest'
import { type Observable, interval, of, takeUntil } from 'rxjs'
import * as rx from '../../src/index.ts'
import { type World, simulate } from '../../src/testing.ts'
import { parseRecording, renderRecording } from '../../src/node/recording/recording-text.ts'
import '../support/refuse-warnings.ts'

const Chat = rx.defineTopic({ name: 'chat', value: t.number })
const Online = rx.definePresence({ name: 'online', value: t.string })
const Echo = rx.defineRequest({ name: 'echo', request: t.number, reply: t.number })

function withClient(work: (world: World, node: rx.ClusterNode, noise: string[]) => void) {
  const peersOf = (pid: number) => [1, 2, 3].filter((one) => one !== pid)
  simulate({ peers: [1, 2, 3, 9], peersOf, limits: { recordEvents: 100 } }, (world) => {
    let endpoint = ''
    world
      .node(9)
      .bound()
      .subscribe((bound) => (endpoint = bound))
    world.run(100)
    world.crash(9)
    world.run(100)
    const noise: string[] = []
    const note = (_: object, text: string) => void noise.push(text)
    for (const pid of [1, 2, 3]) {
      world.as(pid, (node) => {
        if (pid === 1) rx.logTo(node, { info: note, warn: note, error: note })
        node.addPeer({ pid: 9, endpoint, occasional: true })
        rx.handle(node, Echo, ({ msg }) => of(msg)).subscribe()
      })
    }
    work(world, world.node(1), noise)
  })
}

function valuesOf<T>(world: World, pid: number, call: (node: rx.ClusterNode) => Observable<T>) {
  const values: T[] = []
  world.as(pid, (node) => call(node).subscribe((value) => values.push(value)))
  return values
}

it('does not count while it is absent', () => {
  withClient((world, node, noise) => {
    world.partition([1, 2, 3], [9])
    const results = [
      valuesOf(world, 1, () => node.ready()),
      valuesOf(world, 1, () => node.inbox.pipe(rx.majority(node.peers))),
      valuesOf(world, 1, () => rx.presence(node, Online)),
      valuesOf(world, 1, () => node.deliver({ pid: rx.BROADCAST, msg: 0 })),
    ]
    world.as(1, () => node.outbox.next({ pid: rx.BROADCAST, msg: 0 }))
    world.as(2, ({ outbox }) => outbox.next({ pid: 1, msg: 'vote' }))
    world.run(100)
    expect(results.map(({ length }) => length)).toEqual([1, 1, 1, 2])
    world.run(70_000)
    expect([...node.links.value.keys()]).toEqual([2, 3])
    expect(node.stats().peers.get(9)?.sent).toBe(0)
    expect(rx.metricsText(node)).toMatch(/state="down"} 0/)
    expect(noise).toEqual([])
    const { events } = parseRecording(renderRecording(node.recording()!))
    expect(events.find(({ type }) => type === 'peers')).toMatchObject({
      peers: [{}, {}, { occasional: true }],
    })
    world.crash(3)
    world.run(100)
    expect(rx.health(node)).toMatchObject({ ready: true, up: 1, min: 1, peers: 2 })
  })
})

it('cannot stand in for a member while it is present', () => {
  withClient((world, node) => {
    for (const pid of [2, 3]) world.crash(pid)
    world.restart(9)
    world.run(100)
    const ready = valuesOf(world, 1, () => node.ready(1))
    const majority = valuesOf(world, 1, () =>
      node.inbox.pipe(rx.majority(node.peers), takeUntil(node.closing)),
    )
    world.as(9, ({ outbox }) => outbox.next({ pid: 1, msg: 'vote' }))
    world.run(100)
    expect(node.links.value.get(9)).toMatchObject({ state: 'up', occasional: true })
    expect([ready, majority, rx.health(node).ready]).toEqual([[], [], false])
    world.as(1, () => node.addPeer({ ...node.peers.value.get(9)!, occasional: false }))
    world.run(10)
    expect(ready).toHaveLength(1)
  })
})

it.each(['close', 'crash', 'vanish'])('is served at once, and can %s without noise', (ending) => {
  withClient((world, node, noise) => {
    world.as(1, () => {
      interval(100).pipe(rx.broadcast()).subscribe(node.outbox)
      interval(100)
        .pipe(rx.publish(node, Chat, 'room'))
        .subscribe()
    })
    for (const absentMs of [10, 3_000, 71_000, 12_345]) {
      world.heal()
      world.restart(9)
      const sinceMs = world.nowMs
      const broadcasts = valuesOf(world, 9, ({ inbox }) => inbox)
      const chat = valuesOf(world, 9, (client) => rx.listen(client, Chat, 'room'))
      const replies = valuesOf(world, 9, (client) => rx.request(client, 1, Echo, 7))
      expect(world.runUntil(() => replies.length > 0, 50)).toBe(true)
      world.run(sinceMs + 500 - world.nowMs)
      for (const { length } of [broadcasts, chat]) expect([4, 5]).toContain(length)
      if (ending === 'close') world.as(9, (client) => void client.close())
      if (ending === 'vanish') world.partition([1, 2, 3], [9])
      world.run(300)
      if (world.alive(9)) world.crash(9)
      world.run(absentMs)
    }
    expect(noise).toEqual([])
  })
})

it('gets what is addressed to it when it comes, and does not delay a close', () => {
  withClient((world, node) => {
    world.as(1, () => node.outbox.next({ pid: 9, msg: 'kept' }))
    world.run(10_000)
    world.restart(9)
    const inbox = valuesOf(world, 9, (client) => client.inbox)
    world.run(50)
    expect(inbox).toMatchObject([{ msg: 'kept' }])
    world.crash(9)
    const [dead, closed] = [
      valuesOf(world, 1, () => node.deadLetters),
      valuesOf(world, 1, () => node.closed),
    ]
    world.as(1, () => {
      node.outbox.next({ pid: 9, msg: 'lost' })
      void node.close()
    })
    world.run(300)
    expect(closed).toHaveLength(1)
    expect(dead).toMatchObject([{ reason: 'closed', envelope: { msg: 'lost' } }])
  })
})

it('is not taken for a stall of the member when it returns to a channel', () => {
  withClient((world, node, noise) => {
    world.as(1, () => rx.handle(node.channel('jobs'), Echo, ({ msg }) => msg).subscribe())
    for (const visit of [1, 2]) {
      world.restart(9)
      const replies = valuesOf(world, 9, (client) => rx.request(client.channel('jobs'), 1, Echo, visit))
      world.run(1_000)
      expect(replies).toMatchObject([{ msg: visit }])
      world.crash(9)
      world.run(60_000)
    }
    expect(noise).not.toContain('this process stalled')
  })
})
