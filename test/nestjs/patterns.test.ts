/** A client without `service` finds the services of a pattern, as a broker would. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { promisify } from 'node:util'
import { Logger } from '@nestjs/common'
import { NatsRecord } from '@nestjs/microservices'
import { type ClusterNode, defineTopic, listen, memoryTransport, openNode, publishOne, synced } from 'rx-cluster'
import { ClusterClient, type ClusterContext, ClusterServer } from 'rx-cluster/nestjs'
import { NEVER, ReplaySubject, Subject, firstValueFrom, map, startWith } from 'rxjs'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { QUIET, logged, outcomeOf } from './applications.ts'

type Handlers = Record<string, (data: never, context: ClusterContext) => unknown>
type Application = { messages?: Handlers; events?: Handlers }
let nodes: ClusterNode[]
let client: ClusterClient
const eventually = (check: () => unknown) => vi.waitFor(check, { timeout: 30_000, interval: 5 })
const ask = (pattern: unknown, data: unknown = 0) => firstValueFrom(client.send(pattern, data))
const tell = (pattern: unknown, data: unknown = 0) => firstValueFrom(client.emit(pattern, data))
const times = <T>(length: number, run: (index: number) => Promise<T>) =>
  Promise.all(Array.from({ length }, (_, index) => run(index)))
const statsOf = (name: string) => nodes[0]!.stats().calls?.find((one) => one.name === name)

async function serve(pid: number, service: string, { messages, events }: Application, options = {}) {
  const server = new ClusterServer({ node: nodes[pid]!, service, ...options })
  for (const handlers of [messages, events]) {
    for (const [text, handler] of Object.entries(handlers ?? {})) {
      const pattern = text.startsWith('{') ? JSON.parse(text) : text
      server.addHandler(pattern, async (data, context) => handler(data as never, context), handlers === events)
    }
  }
  await promisify(server.listen).call(server)
  return server
}

/** Resolves once node 0 has seen all that the node of a server has changed so far. */
const settled = async (pid: number) => void (await serve(pid, `mark ${Math.random()}`, {}))

beforeEach(async () => {
  Logger.overrideLogger(QUIET.logger)
  logged.length = 0
  const transport = memoryTransport({ microtask: queueMicrotask })
  const peers = [0, 1, 2, 3].map((pid) => ({ pid, endpoint: `inproc://patterns-${pid}` }))
  nodes = peers.map(({ pid }) => openNode({ peers, maxMessageBytes: 65_536 }, pid, { transport }))
  client = new ClusterClient({ node: nodes[0]!, timeoutMs: 50_000 })
  await Promise.all(nodes.map((node) => firstValueFrom(synced(node))))
})
afterEach(() => Promise.all(nodes.map((node) => node.close())))

it('refuses service: undefined, and suggests the option for a misspelt one', () => {
  const node = nodes[0]!
  const service = process.env['NO_SUCH_VARIABLE'] as string
  expect(() => new ClusterClient({ node, service })).toThrow(/service: expected a name/)
  expect(() => new ClusterClient({ node, servce: 'a' } as never)).toThrow(/servce.*service/)
})

it('sends to one instance of the service that has the pattern, whatever the order of its keys', async () => {
  for (const pid of [1, 2]) await serve(pid, 'users', { messages: { '{"role":"users","cmd":"find"}': () => pid } })
  await serve(3, 'orders', { messages: { list: () => 'orders', 5: () => 'five' } })
  const find = () => ask({ cmd: 'find', role: 'users' })
  expect([await find(), await find()].toSorted()).toEqual([1, 2])
  expect([await ask('list'), await ask(5)]).toEqual(['orders', 'five'])
  expect(statsOf('orders/list')).toMatchObject({ side: 'caller', succeeded: 1 })
})

it('emits to one instance of each service, in order from the first event on', async () => {
  const heard: Record<string, number[]> = { billing: [], mail: [] }
  const note = (service: string) => (index: number) => heard[service]!.push(index)
  await serve(1, 'billing', { events: { made: note('billing') }, messages: { paid: note('billing') } })
  for (const pid of [2, 3]) await serve(pid, 'mail', { events: { paid: note('mail') } })
  const sent = Array.from({ length: 300 }, (_, index) => index)
  for (const index of sent) client.emit(index % 2 ? 'paid' : 'made', index)
  await client.close()
  expect(heard['billing']).toEqual(sent)
  expect(heard['mail']!.toSorted((a, b) => a - b)).toEqual(sent.filter((index) => index % 2))
})

it('emits to every instance of a service with fanOut, and spares those without the pattern', async () => {
  const heard: number[] = []
  for (const pid of [1, 2]) await serve(pid, 'cache', { events: { drop: () => heard.push(pid) } }, { fanOut: true })
  await serve(3, 'cache', { events: { last: () => heard.push(3) } }, { fanOut: true })
  await tell('drop')
  await tell('last')
  await eventually(() => expect(heard.toSorted()).toEqual([1, 2, 3]))
  expect(logged).toEqual([])
})

it('drops events that nobody handles, with one warning for each time that the handler is gone', async () => {
  await times(3, () => tell('paid'))
  expect(logged).toEqual([expect.stringContaining('no running service handles the pattern "paid"')])
  const paid = vi.fn()
  const server = await serve(1, 'billing', { events: { paid } })
  await tell('paid')
  await server.close()
  await settled(1)
  await times(2, () => tell('paid'))
  expect([paid.mock.calls.length, logged.length]).toEqual([1, 2])
  expect(statsOf('_NONE/paid')).toMatchObject({ cancelled: 5, failed: 0 })
})

it('keeps patterns that are made from data out of the log and the metrics', async () => {
  await times(300, (index) => tell(`order.${index}`))
  expect([logged.length, nodes[0]!.stats().calls?.length]).toEqual([32, 33])
})

it('fails a request that nobody handles after timeoutMs, and names its pattern', async () => {
  client = new ClusterClient({ node: nodes[0]!, timeoutMs: 20 })
  const message = expect.stringContaining('no service offered the pattern "find" within 20 ms')
  await expect(ask('find')).rejects.toMatchObject({ code: 'NOT_SERVED', message })
  expect(statsOf('_NONE/find')?.errors).toEqual(new Map([['NOT_SERVED', 1]]))
})

it('answers a request whose handler starts later, with its data and context as they were', async () => {
  const storage = new AsyncLocalStorage<number>()
  const data = { count: 0 }
  const echo = () => firstValueFrom(client.send('echo', data).pipe(map((one) => [one, storage.getStore()])))
  const answers = Promise.all([storage.run(1, echo), storage.run(2, echo)])
  await settled(1)
  data.count++
  await serve(1, 'late', { messages: { echo: ({ count }: typeof data) => count } })
  expect(await answers).toEqual([
    [0, 1],
    [0, 2],
  ])
  storage.disable()
})

it('gives the requests of two services to the first by name, and warns once', async () => {
  await serve(1, 'b', { messages: { who: () => 'b' } })
  await serve(2, 'a', { messages: { who: () => 'a' } })
  expect(await times(3, () => ask('who'))).toEqual(['a', 'a', 'a'])
  expect(logged).toEqual([expect.stringContaining('"a" and "b" both handle the pattern "who"')])
})

it('sends to an event handler only if no message handler matches', async () => {
  await serve(1, 'a', { events: { 'user.find': () => 'event' } })
  expect(await ask('user.find')).toBe('event')
  await serve(2, 'b', { messages: { 'user.*': () => 'message' } })
  expect([await ask('user.find'), logged]).toEqual(['message', []])
})

it('emits to every matching wildcard, and sends to the most specific one', async () => {
  const heard: string[] = []
  const patterns = ['>', 'order.>', 'order.*', 'order.paid', '*', 'order.*.eu']
  const handlerOf = (pattern: string) => (_: unknown, context: ClusterContext) => {
    heard.push(`${pattern} ${context.getSubject()} ${context.getChannel()}`)
    return pattern
  }
  await serve(1, 'a', { messages: Object.fromEntries(patterns.map((one) => [one, handlerOf(one)])) })
  await tell('order.paid')
  expect(heard).toEqual(['order.paid', 'order.*', 'order.>', '>'].map((one) => `${one} order.paid order.paid`))
  const subjects = ['order.paid', 'order.made', 'order.made.eu', 'order.made.us', 'order', 'a.b']
  const answers = await Promise.all(subjects.map((one) => ask(one)))
  expect(answers).toEqual(['order.paid', 'order.*', 'order.*.eu', 'order.>', '*', '>'])
})

it.each([
  ['the headers of NATS', new Map([['version', ['1', '2']], ['other', ['x']]]), ['1', '2']],
  ['a plain object', { version: '1', other: 'x' }, ['1']],
])('unwraps a NatsRecord with %s, in both directions', async (_, headers, versions) => {
  const echo: Handlers[string] = (data, context) => {
    const got = context.getHeaders() as Map<string, string> & { values(name: string): string[] }
    return new NatsRecord([data, got.get('version'), got.values('version'), got.values('constructor'), [...got.values()]])
  }
  await serve(1, 'a', { messages: { echo } })
  for (const options of [{}, { service: 'a' }]) {
    client = new ClusterClient({ node: nodes[0]!, ...options })
    expect(await ask('echo', new NatsRecord(7, headers))).toEqual([7, '1', versions, [], ['1', 'x']])
    expect(await ask('echo', new NatsRecord(7))).toEqual([7, null, [], [], []])
  }
})

it('skips the instances that lack a pattern during a deploy', async () => {
  const heard: number[] = []
  await serve(1, 'a', { messages: { removed: () => 1, kept: () => 1 } })
  await serve(2, 'a', { messages: { kept: () => 2 }, events: { added: () => heard.push(2) } })
  await serve(3, 'a', {})
  expect(new Set(await times(20, () => ask('removed')))).toEqual(new Set([1]))
  expect(new Set(await times(20, () => ask('kept')))).toEqual(new Set([1, 2]))
  await times(20, () => tell('added'))
  expect([heard.length, logged]).toEqual([20, []])
})

it('lets a call pass one that waits for the only instance with its pattern', async () => {
  const transport = memoryTransport({ microtask: queueMicrotask })
  const peers = [0, 1, 2].map((pid) => ({ pid, endpoint: `inproc://narrow-${pid}` }))
  await Promise.all(nodes.map((node) => node.close()))
  nodes = peers.map(({ pid }) => openNode({ peers, maxStreams: 1 }, pid, { transport }))
  client = new ClusterClient({ node: nodes[0]!, timeoutMs: 50_000 })
  await serve(1, 'a', { messages: { hold: () => NEVER.pipe(startWith(1)) } }, { gracePeriod: 0 })
  await serve(2, 'a', { messages: { other: () => 2 } })
  const held = new Subject()
  const first = client.send('hold', 0).subscribe(held)
  await firstValueFrom(held)
  const second = ask('hold')
  expect(await ask('other')).toBe(2)
  first.unsubscribe()
  expect(await second).toBe(1)
})

it('sees patterns come and go together with the offers, also while the node is busy', { tags: 'slow' }, async () => {
  await serve(1, 'a', { messages: { kept: () => 1 } })
  await ask('kept')
  const Slow = defineTopic({ name: 'slow', value: (value): value is number => typeof value === 'number' })
  const block = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2)
  for (let index = 0; index < 50; index++) listen(nodes[0]!, Slow).subscribe(block)
  const isBusy = firstValueFrom(listen(nodes[0]!, Slow))
  for (let index = 0; index < 3; index++) publishOne(nodes[0]!, Slow, 'now', index)
  await isBusy
  await serve(2, 'a', {})
  expect(await times(4, () => ask('kept'))).toEqual([1, 1, 1, 1])
})

it('ends an event whose last handler stops, while the service stays', async () => {
  await serve(1, 'a', {})
  const newer = await serve(2, 'a', { events: { added: () => {} } })
  await tell('added')
  client.emit('added', 0)
  await newer.close()
  await client.close()
  expect(statsOf('a/added')).toMatchObject({ succeeded: 2, running: 0, waiting: 0 })
})

it.each([
  ['keeps its waiting events if another instance lacks', {}, [0, 1, 2]],
  ['hands its waiting events to an instance that has', { added: () => {} }, [0]],
])('a closing instance %s their pattern', { tags: 'slow' }, async (_, events, kept) => {
  const [heard, gate] = [[] as number[], new ReplaySubject<void>()]
  const added = (index: number) => (heard.push(index), firstValueFrom(gate))
  const closing = await serve(1, 'a', { events: { added } }, { maxConcurrentEvents: 1, gracePeriod: 50_000 })
  await times(3, (index) => tell('added', index))
  await serve(2, 'a', { events })
  const closed = closing.close()
  // Each attempt to hand over begins with a probe.
  const calls = () => nodes[2]!.stats().calls!.reduce((sum, one) => sum + one.failed + one.succeeded, 0)
  await eventually(() => expect(calls()).toBeGreaterThanOrEqual(3))
  gate.next()
  await closed
  expect([heard, logged]).toEqual([kept, []])
})

it('announces hundreds of patterns in a few entries, and explains one that is too long', { tags: 'slow' }, async () => {
  const patterns = Array.from({ length: 500 }, (_, index) => `orders.ändern.${index}`)
  const [longest, tooLong] = ['a'.repeat(1_000), 'b'.repeat(1_001)]
  const messages = Object.fromEntries([...patterns, longest, tooLong, '\ud800'].map((one) => [one, () => one]))
  await serve(1, 'a', { messages })
  expect(await Promise.all([...patterns, longest].map((one) => ask(one)))).toEqual([...patterns, longest])
  expect(nodes[0]!.stats().flow?.presences).toBe(12)
  await tell(tooLong)
  expect(logged).toEqual([expect.stringContaining('needs the option service')])
})

it('serves a client with service although the patterns exceed the limits of the directory', async () => {
  await Promise.all(nodes.map((node) => node.close()))
  const config = { peers: [{ pid: 0, endpoint: 'inproc://limited' }], maxDirectoryEntries: 4 }
  nodes = [openNode(config, 0, { transport: memoryTransport({ microtask: queueMicrotask }) })]
  await serve(0, 'a', { messages: Object.fromEntries([...'abcde'].map((one) => [one.repeat(900), () => one])) })
  expect(logged).toEqual([expect.stringMatching(/"a" cannot announce its patterns.*maxDirectoryEntries/)])
  client = new ClusterClient({ node: nodes[0]!, service: 'a' })
  expect(await ask('e'.repeat(900))).toBe('e')
})

it('names the pattern and the service in errors and logs', async () => {
  await serve(1, 'files', { messages: { 'save.*': () => {} } })
  await serve(2, 'mirror', { events: { 'save.>': () => {} } })
  const large = 'x'.repeat(70_000)
  await expect(ask('save.a', large)).rejects.toMatchObject({
    code: 'NOT_DELIVERED',
    message: expect.stringMatching(/^the pattern "save.a" of the service "files": /),
    cause: { reason: 'too-large' },
  })
  await expect(tell('save.a', large)).rejects.toMatchObject({ code: 'NOT_DELIVERED' })
  await eventually(() =>
    expect(logged.toSorted()).toEqual(
      ['files', 'mirror'].map((one) => expect.stringContaining(`"save.a" of the service "${one}"`)),
    ),
  )
})

it('fails waiting and running requests when it closes, works again later, and ends with its node', async () => {
  await serve(1, 'a', { messages: { who: () => 1, hold: () => NEVER } }, { gracePeriod: 0 })
  const calls = ['nobody', 'hold'].map((pattern) => outcomeOf(client.send(pattern, 0)))
  await ask('who')
  await client.close()
  const closed = [{ error: expect.objectContaining({ code: 'CLOSED' }) }]
  expect(await Promise.all(calls)).toEqual([closed, closed])
  expect(await ask('who')).toBe(1)
  const waiting = outcomeOf(client.send('nobody', 0))
  await nodes[0]!.close()
  const later = [client.send('who', 0), client.emit('nobody', 0)].map(outcomeOf)
  expect(await Promise.all([waiting, ...later])).toEqual([closed, closed, closed])
})
