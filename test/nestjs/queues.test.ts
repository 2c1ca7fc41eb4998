/** An event reaches one instance of each queue that its handlers name, as on NATS. */
import { ClusterServer } from 'rx-cluster/nestjs'
import { simulateAsync } from 'rx-cluster/testing'
import { firstValueFrom, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { captureLog, clientOf, listening, simulated, upTo } from './simulated.ts'

const sorted = (...instances: { heard: unknown[] }[]) => instances.flatMap(({ heard }) => heard as number[]).toSorted((a, b) => a - b)
const CLIENTS = [{}, { decoupled: true }, { service: 'billing' }, { service: 'billing', fanOut: true }, { service: 'billing', decoupled: true }]

describe.each(CLIENTS)('a client with %j', (options) => {
  it.each([false, true])('serves a shared queue once and an own queue each, from its first event on; fanOut: %s', (fanOut) =>
    simulated(async (world) => {
      const logged = captureLog()
      const queues = ['eu', 'eu', 'us'.repeat(2_000), '']
      const [a, b, c, d] = queues.map((queue, index) => listening(world, 2 + index, { order: 'paid', kind: 1 }, { queue }, { fanOut }))
      const { emit } = clientOf(world, options)
      const outcomes = await Promise.all(upTo(10).map((index) => emit({ kind: 1, order: 'paid' }, index)))
      await world.sleep(1_000)
      expect([sorted(a!, b!), c!.heard, d!.heard]).toEqual([upTo(10), upTo(10), upTo(10)])
      expect([new Set(outcomes), logged]).toEqual([new Set(['ok']), []])
    }, false))

  it('keeps the events of a paused queue, and drops those of a closed one without a failure', () =>
    simulated(async (world) => {
      const logged = captureLog()
      const [paused, closed, healthy] = [2, 3, 4].map((pid) => listening(world, pid, 'paid', { queue: `cache ${pid}` }))
      const { emit } = clientOf(world, options)
      await world.sleep(500)
      world.pause(2)
      const outcomes: Promise<string>[] = []
      for (const index of upTo(40)) {
        if (index === 4) world.as(3, () => void closed!.server.close())
        outcomes.push(emit('paid', index))
        await world.sleep(500)
      }
      world.resume(2)
      await world.sleep(10_000)
      expect([paused!.heard, closed!.heard, healthy!.heard]).toEqual([upTo(40), upTo(4), upTo(40)])
      expect([new Set(await Promise.all(outcomes)), logged]).toEqual([new Set(['ok']), []])
    }))
})

it('gives each queue of a flood its own batches', { tags: 'slow' }, () =>
  simulated(async (world) => {
    const instances = [2, 3].map((pid) => listening(world, pid, 'paid', { queue: `cache ${pid}` }))
    const { emit } = clientOf(world, { decoupled: true })
    await Promise.all(upTo(1_500).map((index) => emit('paid', index)))
    await world.sleep(1_000)
    expect(instances.map(({ heard }) => heard)).toEqual([upTo(1_500), upTo(1_500)])
  }))

it('runs an event once if two services share its queue, but in each if they name none', () =>
  simulated(async (world) => {
    const [a, b, c, d] = ['one', 'one', '', undefined].map((queue, index) => listening(world, 2 + index, 'paid', { queue }, { service: `s${index}` }))
    const { emit } = clientOf(world, {})
    for (const index of upTo(4)) await emit('paid', index)
    expect([sorted(a!, b!), c!.heard, d!.heard]).toEqual([upTo(4), upTo(4), upTo(4)])
  }))

it('runs an event once while only some instances announce its queue, as in an upgrade', () =>
  simulated(async (world) => {
    const instances = [{ queue: 'billing' }, {}].map((extras, index) => listening(world, 2 + index, 'paid', extras))
    const { emit } = clientOf(world, {})
    for (const index of upTo(6)) await emit('paid', index)
    expect(sorted(...instances)).toEqual(upTo(6))
  }))

it('hands no waiting event over to another queue at a close', () =>
  simulated(async (world) => {
    const other = listening(world, 3, 'paid', { queue: 'b' })
    const handled: number[] = []
    const server = world.as(2, (node) => new ClusterServer({ node, service: 'billing', maxConcurrentEvents: 1 }))
    server.addHandler('paid', (value) => firstValueFrom(timer(500)).then(() => handled.push(value)), true, { queue: 'a' })
    world.as(2, () => server.listen(() => {}))
    const { emit } = clientOf(world, { service: 'billing' })
    await Promise.all(upTo(5).map((index) => emit('paid', index)))
    await world.as(2, () => server.close())
    expect([handled, other.heard]).toEqual([upTo(5), upTo(5)])
  }))

it('runs every matching pattern once, although they share a queue', () =>
  simulated(async (world) => {
    const runs: string[] = []
    for (const pid of [2, 3]) {
      const server = world.as(pid, (node) => new ClusterServer({ node, service: 'core', fanOut: true }))
      for (const pattern of ['core.test', 'core.*']) server.addHandler(pattern, async () => void runs.push(pattern), true, { queue: 'core' })
      world.as(pid, () => server.listen(() => {}))
    }
    await clientOf(world, {}).emit('core.test', 0)
    await world.sleep(100)
    expect(runs.toSorted()).toEqual(['core.*', 'core.test'])
  }))

it('hands other events over at a close, although events of its own queue wait before them', () =>
  simulated(async (world) => {
    const [mails, cleared] = [[] as number[], [] as string[]]
    const [closing] = [2, 3].map((pid) => {
      const server = world.as(pid, (node) => new ClusterServer({ node, service: 'billing', maxConcurrentEvents: 1 }))
      server.addHandler('mail', (value) => firstValueFrom(timer(1_000)).then(() => mails.push(value)), true)
      server.addHandler('clear', async (value) => void (pid === 2 && cleared.push(value)), true, { queue: '' })
      world.as(pid, () => server.listen(() => {}))
      return server
    })
    const { emit } = clientOf(world, { service: 'billing' })
    await world.sleep(500)
    for (const index of upTo(40)) for (const pattern of ['mail', 'clear']) await emit(pattern, index)
    await world.as(2, () => closing!.close())
    await world.sleep(45_000)
    expect([sorted({ heard: mails }), cleared]).toEqual([upTo(40), upTo(40)])
  }))

it("lets no lost instance's queue take the room of another, or the events of a service that shares it", () =>
  simulateAsync({ peers: 4, connected: true, strict: false, limits: { topicBufBytes: 65_536, maxMessageBytes: 32_768 } }, async (world) => {
    const logged = captureLog()
    const [, paused] = [2, 3].map((pid) => listening(world, pid, 'clear', { queue: '' }))
    const [, second] = [2, 4].map((pid) => listening(world, pid, 'paid', { queue: 'shared' }, { service: `s${pid}` }))
    const { emit } = clientOf(world, {})
    await world.sleep(500)
    world.pause(2)
    await world.sleep(20_000)
    for (const index of upTo(200)) await emit('clear', index)
    await emit('paid', 0)
    world.pause(3)
    await world.sleep(20_000)
    await emit('clear', 200)
    world.resume(3)
    await world.sleep(10_000)
    expect([paused!.heard, second!.heard]).toEqual([upTo(201), [0]])
    expect(logged[0]).toContain("only for a handler's own queue")
  }))

it('loses no waiting event if another service of its queue starts', () =>
  simulated(async (world) => {
    const second = listening(world, 3, 'paid', { queue: 7 }, { service: 'b' })
    const { emit } = clientOf(world, { decoupled: true })
    await world.sleep(500)
    world.pause(3)
    const sent = Promise.all(upTo(700).map((index) => emit('paid', index)))
    await world.sleep(1)
    const first = listening(world, 2, 'paid', { queue: 7 }, { service: 'a' })
    await world.sleep(100)
    world.resume(3)
    await Promise.all([sent, emit('paid', 700)])
    await world.sleep(1_000)
    expect(sorted(first, second)).toEqual(upTo(701))
  }))

it.each([false, true])('hands events over to a member of their queue that starts during the close; among events that stay: %s', (hasOwn) =>
  simulated(async (world) => {
    listening(world, 3, 'paid', { queue: 'us' })
    const handled: number[] = []
    const server = world.as(2, (node) => new ClusterServer({ node, service: 'billing', maxConcurrentEvents: 1 }))
    server.addHandler('paid', (value) => firstValueFrom(timer(1_000)).then(() => handled.push(value)), true, { queue: 'eu' })
    server.addHandler('clear', async () => {}, true, { queue: '' })
    world.as(2, () => server.listen(() => {}))
    const { emit } = clientOf(world, {})
    for (const index of upTo(30)) {
      await emit('paid', index)
      if (hasOwn) await emit('clear', index)
    }
    const closed = world.as(2, () => server.close())
    await world.sleep(1_000)
    const next = listening(world, 4, 'paid', { queue: 'eu' })
    await closed
    expect(sorted({ heard: handled }, next)).toEqual(upTo(30))
  }))

it('hands no event over to an instance outside its queue, which may stall', { tags: 'slow' }, () =>
  simulated(async (world) => {
    const logged = captureLog()
    const handled: number[] = []
    const server = world.as(2, (node) => new ClusterServer({ node, service: 'billing' }))
    server.addHandler('paid', (value) => firstValueFrom(timer(6_000)).then(() => handled.push(value)), true, { queue: 'eu' })
    world.as(2, () => server.listen(() => {}))
    for (const pid of [4, 5]) listening(world, pid, 'paid', { queue: 'us' })
    const { emit } = clientOf(world, {})
    await world.sleep(500)
    await Promise.all(upTo(2_500).map((index) => emit('paid', index)))
    const next = listening(world, 3, 'paid', { queue: 'eu' })
    await world.sleep(100)
    const closed = world.as(2, () => server.close())
    await world.sleep(50)
    for (const pid of [4, 5]) world.pause(pid)
    await closed
    expect([sorted({ heard: handled }, next), logged]).toEqual([upTo(2_500), []])
  }))

it.each([false, true])('reports each event that a closing service fails to take from a shared queue; decoupled: %s', (decoupled) =>
  simulated(async (world) => {
    const logged = captureLog()
    const first = listening(world, 2, 'paid', { queue: 'invoices' }, { service: 'a' })
    listening(world, 4, 'paid', { queue: 'other' }, { service: 'a' })
    const second = listening(world, 3, 'paid', { queue: 'invoices' }, { service: 'b' })
    const { emit, client } = clientOf(world, { decoupled })
    await world.sleep(500)
    const outcomes = []
    for (const index of upTo(100)) {
      outcomes.push(emit('paid', index))
      if (index === 50) void world.as(2, () => first.server.close())
      await world.sleep(1)
    }
    const failed = (await Promise.all(outcomes)).filter((outcome) => outcome !== 'ok').length
    await world.sleep(10_000)
    await world.as(1, () => client.close())
    const counted = logged.reduce((sum, line) => sum + Number(/(\d+) events?/.exec(line)?.[1] ?? 1), 0)
    expect(sorted(first, second).length + (decoupled ? counted : failed)).toBe(100)
  }))

it.each([['paid', 'mail'], ['mail', 'paid']])('keeps only the events of a paused queue at a close; %s before %s', (...patterns) =>
  simulated(async (world) => {
    const logged = captureLog()
    const started: Record<string, number> = { paid: 0, mail: 0 }
    const server = world.as(2, (node) => new ClusterServer({ node, service: 'billing', maxConcurrentEvents: 1 }))
    const handler = (pattern: string) => () => (started[pattern]!++, firstValueFrom(timer(1_000)))
    server.addHandler('paid', handler('paid'), true, { queue: 'eu' })
    server.addHandler('mail', handler('mail'), true)
    world.as(2, () => server.listen(() => {}))
    const { emit } = clientOf(world, { service: 'billing' })
    for (const pattern of patterns) await Promise.all(upTo(pattern === 'paid' ? 4 : 30).map((index) => emit(pattern, index)))
    listening(world, 3, 'paid', { queue: 'eu' })
    const healthy = listening(world, 4, 'mail')
    await world.sleep(100)
    world.pause(3)
    await world.sleep(2_900)
    await world.as(2, () => server.close())
    expect([started['paid'], started['mail']! + healthy.heard.length, logged]).toEqual([4, 30, []])
  }))

it('fails no emit of a client with `service` when that service leaves a shared queue', () =>
  simulated(async (world) => {
    const first = listening(world, 2, 'paid', { queue: 'invoices' }, { service: 'a' })
    listening(world, 4, 'paid', { queue: 'other' }, { service: 'a' })
    listening(world, 3, 'paid', { queue: 'invoices' }, { service: 'b' })
    const { emit } = clientOf(world, { service: 'a' })
    await world.sleep(500)
    const outcomes = []
    for (const index of upTo(100)) {
      outcomes.push(emit('paid', index))
      if (index === 50) void world.as(2, () => first.server.close())
      await world.sleep(1)
    }
    expect(new Set(await Promise.all(outcomes))).toEqual(new Set(['ok']))
  }))

it.each([3, 4])('hands no event over to a paused instance; paused: %i', (paused) =>
  simulated(async (world) => {
    const logged = captureLog()
    const handled: number[] = []
    const server = world.as(2, (node) => new ClusterServer({ node, service: 'billing', maxConcurrentEvents: 1 }))
    server.addHandler('mail', (value) => firstValueFrom(timer(1_000)).then(() => handled.push(value)), true)
    world.as(2, () => server.listen(() => {}))
    const { emit } = clientOf(world, {})
    await Promise.all(upTo(30).map((index) => emit('mail', index)))
    const others = [3, 4].map((pid) => listening(world, pid, 'mail'))
    await world.sleep(100)
    world.pause(paused)
    await world.as(2, () => server.close())
    expect([sorted({ heard: handled }, ...others), logged]).toEqual([upTo(30), []])
    expect(world.as(7 - paused, (node) => node.stats().calls!.filter(({ failed }) => failed > 0))).toEqual([])
  }))

it.each([1, 2, 3, 101])('hands events to a third instance if their receiver closes after %i ms', { tags: 'slow' }, (delayMs) =>
  simulated(async (world) => {
    const logged = captureLog()
    const handled: number[] = []
    const server = world.as(2, (node) => new ClusterServer({ node, service: 'billing', maxConcurrentEvents: 1, gracePeriod: 2_000 }))
    server.addHandler('mail', (value) => firstValueFrom(timer(1_000)).then(() => handled.push(value)), true)
    world.as(2, () => server.listen(() => {}))
    const { emit } = clientOf(world, { service: 'billing' })
    await Promise.all(upTo(600).map((index) => emit('mail', index)))
    const others = [3, 4].map((pid) => listening(world, pid, 'mail'))
    await world.sleep(100)
    const closed = world.as(2, () => server.close())
    await world.sleep(delayMs)
    await world.as(3, () => others[0]!.server.close())
    await world.as(3, (node) => node.close())
    await closed
    expect([sorted({ heard: handled }, ...others), logged]).toEqual([upTo(600), []])
  }))

it('hands no event over while an instance lacks its pattern, because the other receiver may close', () =>
  simulated(async (world) => {
    const logged = captureLog()
    const handled: number[] = []
    const server = world.as(2, (node) => new ClusterServer({ node, service: 'billing', maxConcurrentEvents: 1 }))
    server.addHandler('mail', (value) => firstValueFrom(timer(500)).then(() => handled.push(value)), true)
    world.as(2, () => server.listen(() => {}))
    const { emit } = clientOf(world, {})
    await Promise.all(upTo(10).map((index) => emit('mail', index)))
    const receiver = listening(world, 3, 'mail')
    listening(world, 4, 'other')
    await world.sleep(100)
    const closed = world.as(2, () => server.close())
    await world.sleep(2)
    await world.as(3, () => receiver.server.close())
    await closed
    expect([sorted({ heard: handled }, receiver), logged]).toEqual([upTo(10), []])
  }))
