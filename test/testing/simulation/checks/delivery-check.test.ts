import { map, merge, range, tap } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { type World, simulate } from '../../../../src/testing.ts'
import { DeliveryCheck } from '../../../../src/testing/simulation/checks/delivery-check.ts'

const [SENDER, RECEIVER] = ['sender', 'receiver'] as [rx.Incarnation, rx.Incarnation]

describe.each([false, true])('the check of delivery (resend: %s)', (isResent) => {
  /** Each letter is an envelope, and a capital is a reply. @returns those that the check refuses */
  function refused(sent: string, delivered: string, dead = '') {
    const check = new DeliveryCheck(isResent)
    for (const id of sent) check.sent(SENDER, 2, id.charCodeAt(0))
    return [
      ...[...delivered].filter((id) =>
        check.delivered(SENDER, 2, id.charCodeAt(0), RECEIVER, id < 'a'),
      ),
      ...[...dead].filter((id) => check.deadLettered(SENDER, 2, id.charCodeAt(0), 'not-delivered')),
    ].join('')
  }

  it.each([
    ['lets a reply overtake', 'abRc', 'Rabc', '', ''],
    ['lets a reply overtake a reply', 'aRS', 'SaR', '', ''],
    ['keeps the order behind a reply', 'abR', 'Rba', '', 'a'],
    ['lets nothing else overtake a reply', 'Ra', 'aR', '', 'R'],
    ['refuses a second copy of an early reply', 'aR', 'RRa', '', 'R'],
    ['refuses a late copy of it', 'aR', 'RaR', '', 'R'],
    ['lets it die with what it overtook, once', 'aR', 'R', 'aRR', 'R'],
    ['does not let it die once that has arrived', 'aR', 'Ra', 'R', 'R'],
    ['does not let a reply in order die', 'Ra', 'R', 'Ra', 'R'],
  ])('%s', (_, sent, delivered, dead, expected) => {
    expect(refused(sent, delivered, dead)).toBe(expected)
  })

  it('lets the next incarnation get an early reply again, with what it overtook', () => {
    const check = new DeliveryCheck(isResent)
    const next = 'next' as rx.Incarnation
    for (const id of [1, 2]) check.sent(SENDER, 2, id)
    check.delivered(SENDER, 2, 2, RECEIVER, true)
    expect([1, 2, 2].map((id) => check.delivered(SENDER, 2, id, next, id === 2))).toEqual([
      undefined,
      undefined,
      expect.stringContaining('was delivered'),
    ])
  })
})

describe.each(['dead-letter', 'resend'] as const)('a paused inbox (onRestart: %s)', (onRestart) => {
  const limits = { onRestart }

  it('can be simulated with a request in each job', () => {
    let done = 0
    const feeder = (node: rx.ClusterNode) =>
      merge(
        node.inbox.pipe(rx.replyWith(node, () => 5)),
        range(20).pipe(rx.toPeer(2), rx.sendTo(node.outbox)),
      )
    const worker = (node: rx.ClusterNode) =>
      node.inbox.pipe(
        rx.boundedMergeMap(() => rx.request(node, { pid: 1, msg: 'price?' }), {
          bufSize: 10,
          overflow: { pause: node },
        }),
        tap(() => done++),
      )
    const protocol = (node: rx.ClusterNode) => (node.pid === 1 ? feeder(node) : worker(node))
    simulate({ peers: 2, connected: true, limits, protocol }, (world) => world.run(1_000))
    expect(done).toBe(20)
  })

  const ENDS: Record<string, (world: World) => void> = {
    closes: (world) => world.as(2, (node) => void node.close()),
    'closes and restarts': (world) => {
      world.as(2, (node) => void node.close())
      world.run(5_000)
      world.restart(2)
    },
    'removes the sender': (world) => world.as(2, ({ peers }) => peers.next(new Map())),
  }

  it.each(Object.entries(ENDS))('may have taken a reply when its node %s', (_, end) => {
    const replies: unknown[] = []
    const protocol = (node: rx.ClusterNode) =>
      node.pid === 1
        ? node.inbox.pipe(
            tap(() => node.outbox.next({ pid: 2, msg: 'first' })),
            tap(() => node.outbox.next({ pid: 2, msg: 'waiting' })),
            map(({ pid, msgId }) => ({ pid, re: msgId, msg: 'reply' })),
            rx.sendTo(node.outbox),
          )
        : node.inbox.pipe(tap(({ msg }) => msg === 'first' && node.pause()))
    simulate({ peers: 2, connected: true, strict: false, limits, protocol }, (world) => {
      world.as(2, (node) =>
        rx.request(node, { pid: 1, msg: 0 }).subscribe(({ msg }) => replies.push(msg)),
      )
      world.run(100)
      end(world)
      world.run(60_000)
    })
    expect(replies).toEqual(['reply'])
  })
})
