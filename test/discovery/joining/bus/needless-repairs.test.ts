/** The loss of an instance starts no needless repair, and withdraws no offer. */
import { interval } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { RetainedTopic } from '../../../../src/services/flow/retained/retained-topic.ts'
import { onBus } from './on-bus.ts'
import { Add, Counts, Shop, record } from './shop.ts'

it('fetches from a survivor once for the loss of the writer, and not again when it is forgotten', () =>
  onBus((bus, world) => {
    const { main } = new Shop()
    const [writer, survivor] = [1, 2, 3].map((host) => bus.join(host, { main }))
    world.run(2_000)
    record(writer!, (node) => interval(500).pipe(rx.publish(node, Counts, 'a')))
    world.run(5_000)
    const fetch = vi.spyOn(RetainedTopic.prototype, 'fetch')
    onTestFinished(() => fetch.mockRestore())
    const fetches = () => fetch.mock.calls.filter(([pid]) => pid === survivor!.node.pid).length
    // The links fail before the heartbeats stop, so the writer is still a member.
    bus.partition([1], [2, 3])
    world.run(15_000)
    const afterGap = fetches()
    bus.kill(writer!)
    world.run(20_000)
    expect([afterGap, fetches()]).toEqual([1, 1])
  }))

it('keeps the offers of an instance that lost its only association, but not every member', () =>
  onBus((bus, world) => {
    const { main } = new Shop()
    const [stayer, victim] = [1, 2].map((host) => bus.join(host, { main }))
    bus.join(3)
    world.run(2_000)
    const offering = record(stayer!, (node) => rx.providers(node, Add))
    bus.cut('down', victim!)
    world.run(15_000)
    bus.reconnect(victim!)
    world.run(10_000)
    expect(offering.values.at(-1)).toHaveLength(2)
    for (const pids of offering.values) expect(pids).toContain(stayer!.node.pid)
  }))
