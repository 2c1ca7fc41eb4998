/** Instances on a simulated bus, when two events nearly coincide. */
import { noop } from 'rxjs'
import { expect, it } from 'vitest'
import type { BusHandler } from '../../../../src/common/ports/bus.ts'
import { BusRoster } from '../../../../src/discovery/joining/bus/bus-roster.ts'
import { type Note, formatNote } from '../../../../src/discovery/joining/bus/notes.ts'
import { environmentOf } from '../../../../src/testing/simulation/cluster/run-protocol.ts'
import { onBus } from './on-bus.ts'

it('keeps a restarted member when the goodbye of its former process arrives late', () =>
  onBus((bus) => {
    const { node, process } = bus.join(1)
    // The simulated server keeps all notes in order, so this roster gets them directly.
    const handlers = new Map<string, BusHandler>()
    const subscribe = (subject: string, handler: BusHandler) => (handlers.set(subject, handler), noop)
    const directBus = { maxBytes: Infinity, outage: undefined, publish: () => undefined, subscribe }
    const roster = new BusRoster(directBus, node.pid, environmentOf(process), 'pod-1')
    const peersAfter = (type: Note['type'], incarnation: string) => {
      handlers.get('m.all')!.message(1_007, formatNote({ type, incarnation } as Note))
      return [...node.peers.value.keys()]
    }
    const [former, current] = ['a'.repeat(node.incarnation.length), 'b'.repeat(node.incarnation.length)]

    process.runAs(() => {
      roster.start(node, 15_000)
      expect(peersAfter('beat', former)).toEqual([1_007])
      expect(peersAfter('hello', current)).toEqual([1_007])
      expect(peersAfter('bye', former)).toEqual([1_007])
      expect(peersAfter('bye', current)).toEqual([])
    })
  }))
