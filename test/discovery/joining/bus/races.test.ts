/** Instances on a simulated bus, when two events nearly coincide. */
import { noop } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { BusHandler } from '../../../../src/common/ports/bus.ts'
import { BusRoster } from '../../../../src/discovery/joining/bus/bus-roster.ts'
import { type Note, subjectOfNotes } from '../../../../src/discovery/joining/bus/notes.ts'
import { LOSS_MS, PING_MS } from '../../../../src/services/flow/tuning.ts'
import { environmentOf } from '../../../../src/testing/simulation/cluster/run-protocol.ts'
import { onBus } from './on-bus.ts'
import { Online, Shop, anything, record } from './shop.ts'

it('keeps a restarted member when the goodbye of its former process arrives late', () =>
  onBus((bus) => {
    const { node, process } = bus.join(1)
    // The simulated server keeps all notes in order, so this roster gets them directly.
    const handlers = new Map<string, BusHandler>()
    const subscribe = (subject: string, handler: BusHandler) => (handlers.set(subject, handler), noop)
    const directBus = { maxBytes: Infinity, outage: undefined, publish: () => undefined, subscribe }
    const roster = new BusRoster(directBus, node.pid, environmentOf(process), 'pod-1')
    const ownersAfter = (type: Note['type'], incarnation: string) => {
      const note = JSON.stringify({ type, incarnation, digest: { service: 1 } })
      handlers.get(subjectOfNotes('all'))!.message(7, Buffer.from(note))
      return roster.ownersOf('service')
    }
    const [former, current] = ['a'.repeat(node.incarnation.length), 'b'.repeat(node.incarnation.length)]

    process.runAs(() => {
      roster.start(node, 15_000)
      expect(ownersAfter('beat', former)).toEqual([7])
      expect(ownersAfter('hello', current)).toEqual([7])
      expect(ownersAfter('bye', former)).toEqual([7])
      expect(ownersAfter('bye', current)).toEqual([])
    })
  }))

it.each([
  ['keeps', -100, [2]],
  ['loses', 100, [2, 1, 2]],
])('%s a member whose next heartbeat comes %i ms from the limit of its silence', (_, lateMs, counts) =>
  onBus((bus, world) => {
    const { main } = new Shop()
    const observer = bus.join(1, { main })
    // The limit then lies halfway between two ticks of the observer.
    world.run(500)
    const silent = bus.join(2, { main })
    world.run(5_000)
    const lists = record(observer, (node) => rx.presenceList(node, Online))
    bus.published.length = 0
    const hasBeaten = () => bus.published.some(({ host, subject }) => host === 2 && subject === subjectOfNotes('all'))
    expect(world.runUntil(hasBeaten, PING_MS)).toBe(true)

    bus.block(silent, LOSS_MS + lateMs)
    world.run(LOSS_MS + 5_000)
    expect(lists.values.map(({ length }) => length)).toEqual(counts)
  }))

it('replaces a definition within one task although its heartbeat is full', () =>
  onBus((bus, world) => {
    const one = bus.join(1)
    const refused: string[] = []
    const listenTo = (name: string) =>
      rx.listen(one.node, rx.defineTopic({ name, value: anything })).subscribe({ error: () => refused.push(name) })
    const listeners = one.process.runAs(() => Array.from({ length: 342 }, (_, index) => listenTo(`topic-${index}`)))
    world.run(1_000)

    one.process.runAs(() => {
      listeners[0]!.unsubscribe()
      listenTo('replacement')
      listenTo('excess')
    })
    world.run(1_000)
    expect(refused).toEqual(['topic-341', 'excess'])
  }))
