/** What errors, warnings and `health` say about an outage of the server. */
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { openStore } from '../../../../src/raft.ts'
import { simStorage } from '../../../../src/testing.ts'
import { onBus } from './on-bus.ts'
import { Add, Shop, anything, record } from './shop.ts'

it('explains a call that times out just after its link has returned', () =>
  onBus((bus, world) => {
    const { main } = new Shop()
    const [one, other] = [1, 2].map((host) => bus.join(host, { main }))
    world.run(2_000)
    bus.cut('down', one!, other!)
    world.run(30_000)
    bus.reconnect(one!, other!)
    const calls = Array.from({ length: 3_000 }, (_, index) =>
      record(index % 2 ? one! : other!, (node) => rx.request(node, rx.oneOf({ key: `${index}` }), Add, 'a', { timeoutMs: index + 1 })),
    )
    world.run(4_000)
    const reasons = new Set(calls.map(({ error }) => error?.message.split(' ms: ')[1]))
    expect(reasons).not.toContain('it is up')
    expect(calls.at(-1)!.values).toHaveLength(1)
  }))

it.each(['down', 'hanging'] as const)('advises no recovery of a store while the server is %s', (how) =>
  onBus((bus, world) => {
    const members = [1, 2, 3]
    const all = members.map((pid) =>
      bus.join(pid, { pid, main: (node, { local }) => openStore(node, { group: 'kv', members, storage: simStorage(local) }) }),
    )
    const advice = () => rx.health(all[0]!.node).problems?.find(({ type }) => type === 'no-leader')?.next
    world.run(5_000)
    bus.cut(how, ...all)
    world.run(30_000)
    expect(advice()).toMatch(/^Restore the connection to NATS/)
    bus.reconnect(all[0]!)
    world.run(5_000)
    expect(advice()).toMatch(/^Restart the other voters/)
  }),
)

it('does not warn that it cannot fetch from a member which has left during the outage', () =>
  onBus((bus, world) => {
    const { main } = new Shop()
    const [victim, leaver] = [1, 2, 3].map((host) => bus.join(host, { main }))
    world.run(2_000)
    bus.cut('down', victim!)
    bus.kill(leaver!)
    world.run(30_000)
    bus.reconnect(victim!)
    world.run(15_000)
    expect(victim!.warnings).toEqual([])
  }))

it('names the outage also if the name of the service mentions a NATS server', () =>
  onBus((bus, world) => {
    const one = bus.join(1)
    const Status = rx.defineRequest({ name: 'NATS server status', request: anything, reply: anything })
    bus.cut('down', one)
    const call = record(one, (node) => rx.request(node, rx.oneOf(), Status, 0))
    world.run(20_000)
    expect(call.error?.message).toContain('(no connection to the NATS server)')
  }))

it("keeps the link's own reason while the server is connected, but does not answer", () =>
  onBus((bus, world) => {
    const [one, two] = [bus.join(1), bus.join(2)]
    const Ask = rx.defineRequest({ name: 'ask', request: anything, reply: anything })
    world.run(2_000)
    bus.cut('hanging', one)
    const ask = () => record(one, (node) => rx.request(node, two.node.pid, Ask, 0))
    ask()
    world.run(10_000)
    const call = ask()
    world.run(10_000)
    expect(call.error?.message).toMatch(/\(.+\) \(the NATS server is not responding\)$/)
  }))
