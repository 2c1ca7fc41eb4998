/** Traffic that must not hold up other traffic: windows, dead letters, and callers that end. */
import { map, range, timer } from 'rxjs'
import { expect, it } from 'vitest'
import { SendWindow } from '../../../src/services/flow/association/send-window.ts'
import { handle, listen, oneOf, publish, request } from '../../../src/index.ts'
import { AnyNews, Work, cluster, upTo } from './cluster.ts'

it('opens the window fully on a fast link with a long round trip', () => {
  let nowMs = 0
  const window = new SendWindow({ monotonicMs: () => nowMs })
  const rounds = upTo(12).map(() => {
    let packets = 0
    for (; window.isOpen; packets++) window.add(1, 65_536)
    nowMs += 300
    window.settled(0)
    return packets
  })
  expect([rounds[0], rounds.at(-1)]).toEqual([2, 64])
})

it('ends a chain of dead letters that a subscriber publishes, and counts the last', () =>
  cluster((on, world) => {
    on(2, (node) => listen(node, AnyNews))
    const unsendable = map(() => new Set())
    const reports = on(1, (node) => node.deadLetters.pipe(unsendable, publish(node, AnyNews, 'loss')))
    on(1, (node) => range(3).pipe(unsendable, publish(node, AnyNews, 'a')))
    expect(reports.values).toHaveLength(3 * 17)
    expect(world.node(1).stats().channels?.get('rx/flow')?.deadLetters).toEqual([
      { reason: 'not-encodable', outcome: 'not-delivered', count: 3 * 18 },
    ])
  }))

it('answers its own caller before it closes', () =>
  cluster((on, world) => {
    on(1, (node) => handle(node, Work, () => timer(200), { offer: true }))
    const reply = on(1, (node) => request(node, oneOf(), Work, 0))
    world.as(1, (node) => void node.close())
    world.run(500)
    expect(reply.end).toBe('complete')
  }))

it('frees the slot of a finished request whose caller has crashed', () =>
  cluster((on, world) => {
    on(1, (node) => handle(node, Work, () => timer(500), { offer: true, concurrency: 1 }))
    on(2, (node) => request(node, oneOf(), Work, 0))
    world.crash(2)
    expect(on(3, (node) => request(node, oneOf(), Work, 0), 1_100).end).toBe('complete')
  }))
