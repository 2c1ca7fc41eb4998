/** Traffic that must not hold up other traffic: downloads on a slow link, and loops of dead letters. */
import { map, mergeMap, range, take, timer } from 'rxjs'
import { expect, it } from 'vitest'
import { SendWindow } from '../../../src/services/flow/association/send-window.ts'
import { createNode, handle, listen, observe, oneOf, publish, request, serve } from '../../../src/index.ts'
import { AnyNews, Anything, Work, cluster, upTo } from './cluster.ts'
import { allowWarnings } from '../../warnings.ts'
import '../../refuse-warnings.ts'

it.each([1_000, 65_536, 1_000_000])(
  'answers a call within a second beside four downloads of %i bytes per value at 500 kB/s',
  (bytes) =>
    cluster((on, world) => {
      const chunk = new Uint8Array(bytes).fill(7)
      on(2, (node) => handle(node, Work, () => 1, { offer: true }))
      on(2, (node) => serve(node, Anything, () => upTo(100_000).map(() => chunk)))
      world.inject('bandwidth 500000 2>1')
      const downloads = upTo(4).map(() => on(1, (node) => observe(node, 2, Anything, 0), 0))
      for (const _ of upTo(12)) {
        expect(on(1, (node) => request(node, oneOf(), Work, 0), 999).end).toBe('complete')
      }
      expect(downloads.map(({ end }) => end)).toEqual(upTo(4).map(() => 'open'))
      const values = downloads.flatMap((one) => one.values as Uint8Array[])
      expect(values.length * bytes).toBeGreaterThanOrEqual(4_000_000)
      expect(Buffer.compare(values.at(-1)!, chunk)).toBe(0)
    }),
)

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

it('lets the event loop turn while an async subscriber publishes dead letters', async () => {
  allowWarnings(/not-encodable/)
  const node = await createNode({ peers: [{ pid: 1, endpoint: 'inproc://letters' }] }, 1)
  let letters = 0
  listen(node, AnyNews).subscribe()
  node.deadLetters
    .pipe(take(10_000), mergeMap(async () => (letters++, new Set())), publish(node, AnyNews, 'loss'))
    .subscribe()
  range(1).pipe(map(() => new Set()), publish(node, AnyNews, 'a')).subscribe()
  await new Promise((resolve) => setImmediate(resolve))
  expect(letters).toBeGreaterThan(1)
  expect(letters).toBeLessThan(100)
  await node.close()
})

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
