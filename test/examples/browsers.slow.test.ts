/** The recipes of docs/services/browsers.md, each with the client that its users have. */
import 'reflect-metadata'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { connect } from 'node:net'
import { setImmediate as turn, setTimeout as sleep } from 'node:timers/promises'
import { createTRPCClient, httpSubscriptionLink, retryLink } from '@trpc/client'
import { EventSource } from 'eventsource'
import { Observable, distinct, repeat, retry } from 'rxjs'
import { webSocket } from 'rxjs/webSocket'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { Chat, type Line } from '../../examples/browsers/lines.ts'
import { mapFrom } from '../../examples/browsers/map-page.ts'
import { sendMap } from '../../examples/browsers/map.ts'
import * as nest from '../../examples/browsers/nest.ts'
import { linesFrom } from '../../examples/browsers/page.ts'
import * as sse from '../../examples/browsers/sse.ts'
import * as trpc from '../../examples/browsers/trpc.ts'
import * as ws from '../../examples/browsers/web-socket.ts'
import { freePortRange } from '../../tools/harness/port-range.js'
import { freePorts } from '../../tools/harness/ports.js'
import { type ClusterNode, clearRetained, createNode, publishOne, retainedMap } from '../../src/index.ts'
import { SKIP_NOTE, hasNginx, startNginx } from '../support/nginx.ts'
import { startNode } from '../support/processes.ts'

const PATIENCE = { timeout: 20_000 }

const overSse = (port: number, room: string) =>
  new Observable<Line>((subscriber) => {
    const source = new EventSource(`http://127.0.0.1:${port}/?room=${room}`)
    source.addEventListener('message', ({ data }) => subscriber.next(JSON.parse(data)))
    source.addEventListener('error', ({ code }) => code === 403 && subscriber.error(new Error('forbidden')))
    return () => source.close()
  })

const overWebSocket = (port: number, room: string) =>
  new Observable<Line>((subscriber) => {
    const closeObserver = { next: ({ code }: { code: number }) => code === 1008 && subscriber.error(new Error('forbidden')) }
    return webSocket<Line>({ url: `ws://127.0.0.1:${port}/?room=${room}`, WebSocketCtor: WebSocket as never, closeObserver })
      .pipe(retry({ delay: 200 }), repeat({ delay: 200 }))
      .subscribe(subscriber)
  })

const overTrpc = (port: number, room: string) =>
  new Observable<Line>((subscriber) => {
    const again = retryLink({ retry: ({ error }) => !error.data, retryDelayMs: () => 1_000 })
    const links = [again, httpSubscriptionLink({ url: `http://127.0.0.1:${port}`, EventSource })]
    return createTRPCClient<typeof trpc.router>({ links }).lines.subscribe(room, {
      onData: (line) => subscriber.next(line as Line),
      onError: ({ message }) => subscriber.error(new Error(message.toLowerCase())),
    })
  })

/** Subscribes as a page does, until the end of the test. */
function collect<T = Line>(lines: Observable<T>): T[] {
  const seen: T[] = []
  vi.stubGlobal('EventSource', EventSource)
  const subscription = lines.subscribe((line) => seen.push(line))
  onTestFinished(() => (subscription.unsubscribe(), void vi.unstubAllGlobals()))
  return seen
}

const UPGRADE = `Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==\r\n`

describe.each([
  ['SSE', sse.serve, overSse, '/?room=lobby', ''],
  ['rxjs/webSocket', ws.serve, overWebSocket, '/?room=lobby', UPGRADE],
  ['tRPC', trpc.serve, overTrpc, '/lines?input=%22lobby%22', ''],
  ['NestJS', nest.serve, overSse, '/?room=lobby', ''],
] as const)('%s', (name, serve, client, path, headers) => {
  async function setUp() {
    const [port] = (await freePorts(1)) as [number]
    const peers = [1, 2, 3].map((pid) => ({ pid, endpoint: `inproc://browsers-${port}-${pid}` }))
    const nodes = await Promise.all(peers.map(({ pid }) => createNode({ cluster: name.replace(/\W/, ''), peers }, pid)))
    onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))))
    const [publisher, first, second] = nodes as [ClusterNode, ClusterNode, ClusterNode]
    const start = async (node: ClusterNode) => {
      await serve(node, () => ['lobby'], port)
      await sleep(50)
    }
    const read = (room: string) => {
      const seen: string[] = []
      const subscription = client(port, room)
        .pipe(distinct(({ id }) => id))
        .subscribe({ next: ({ text }) => seen.push(text), error: ({ message }) => seen.push(message) })
      onTestFinished(() => subscription.unsubscribe())
      return { seen, subscription }
    }
    /** Opens a connection that stops reading after the server's first answer. */
    const stall = async () => {
      const socket = connect(port, '127.0.0.1').on('error', () => undefined)
      onTestFinished(() => void socket.destroy())
      socket.write(`GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}\r\n`)
      await once(socket, 'readable')
      return socket
    }
    const say = (text: string) => publishOne(publisher, Chat, 'room.lobby', text)
    /** Whether a message still reaches a listener of the first node. */
    const isListening = async (text = 'probe') => {
      const before = first.stats().flow?.heard
      say(text)
      await sleep(100)
      return first.stats().flow?.heard !== before
    }
    await start(first)
    return { port, publisher, first, second, start, read, stall, say, isListening }
  }

  it('refuses other rooms and patterns', async () => {
    const { read } = await setUp()
    for (const { seen } of [read('secret'), read('*')]) await expect.poll(() => seen, PATIENCE).toEqual(['forbidden'])
  })

  it('stops listening when the tab closes', async () => {
    const { read, say, isListening } = await setUp()
    say('one')
    const { seen, subscription } = read('lobby')
    await expect.poll(() => seen, PATIENCE).toEqual(['one'])
    expect(await isListening()).toBe(true)
    subscription.unsubscribe()
    await expect.poll(isListening, PATIENCE).toBe(false)
  })

  it('ends with its node, also beside a stalled reader, and the page catches up at the next', async () => {
    const { first, second, start, read, stall, say } = await setUp()
    say('one')
    const { seen } = read('lobby')
    const stalled = await stall()
    await expect.poll(() => seen, PATIENCE).toEqual(['one'])
    await first.close()
    await once(stalled.resume(), 'close')
    say('two')
    await start(second)
    await expect.poll(() => seen, PATIENCE).toEqual(['one', 'two'])
    say('three')
    await expect.poll(() => seen, PATIENCE).toEqual(['one', 'two', 'three'])
  })

  if (client !== overWebSocket) {
    it.skipIf(!hasNginx)(`passes nginx, and the page reconnects after a 502${SKIP_NOTE}`, async () => {
      const { port, publisher, first, second, start, say } = await setUp()
      const proxy = await startNginx(port)
      say('one')
      const seen = collect(client === overTrpc ? overTrpc(proxy.port, 'lobby').pipe(distinct((line) => line.id ?? line)) : linesFrom(`http://127.0.0.1:${proxy.port}/?room=lobby`))
      const texts = () => expect.poll(() => seen.map(({ text }) => text), PATIENCE)
      await texts().toEqual(['one'])
      await first.close()
      await expect.poll(proxy.log, PATIENCE).toContain('" 502 ')
      say('two')
      await start(second)
      await texts().toEqual(['one', 'two'])
      for (const text of ['without', 'id']) publishOne(publisher, { ...Chat, retain: undefined }, 'room.lobby', text)
      await texts().toEqual(['one', 'two', 'without', 'id'])
    })
  }

  it('hangs up on a reader that has stopped, and serves the others', async () => {
    const { read, stall, say, isListening } = await setUp()
    say('one')
    await stall()
    await expect.poll(() => isListening(), PATIENCE).toBe(true)
    const { seen, subscription } = read('lobby')
    await expect.poll(() => seen.length, PATIENCE).toBeGreaterThan(0)
    // More than the buffers of the kernel, and the limit behind them.
    for (let count = 0; count < 4_000; count++) {
      const length = seen.length
      say('x'.repeat(4_000))
      if (count % 20 === 0) while (seen.length === length) await turn()
    }
    await expect.poll(() => seen.filter(({ length }) => length === 4_000).length, PATIENCE).toBe(4_000)
    subscription.unsubscribe()
    await expect.poll(isListening, PATIENCE).toBe(false)
  })
})

it('a page gets a new Map for each change, and loses a subject that was cleared while it reconnected', async () => {
  const [port] = (await freePorts(1)) as [number]
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://browsers-${port}-${pid}` }))
  const [first, second] = [await createNode({ peers }, 1), await createNode({ peers }, 2)]
  let live = retainedMap(first, Chat)
  const server = createServer((_, response) => sendMap(response, live)).listen(port, '127.0.0.1')
  onTestFinished(async () => void (server.close().closeAllConnections(), await second.close()))
  for (const subject of 'ab') publishOne(second, Chat, subject, 'old')
  const seen = collect(mapFrom<string>(`http://127.0.0.1:${port}/`))
  const page = () => expect.poll(() => Object.fromEntries(seen.at(-1) ?? []), PATIENCE)
  await page().toEqual({ a: 'old', b: 'old' })
  const earlier = seen.at(-1)
  publishOne(second, Chat, 'a', 'new')
  await page().toEqual({ a: 'new', b: 'old' })
  expect(earlier?.get('a')).toBe('old')
  await first.close()
  clearRetained(second, Chat, 'b')
  live = retainedMap(second, Chat)
  await page().toEqual({ a: 'new' })
  clearRetained(second, Chat, 'a')
  await page().toEqual({})
})

it('NestJS ends its event streams in a shutdown, and lets a running request finish', async () => {
  const [port] = (await freePorts(1)) as [number]
  const node = await createNode({ peers: [{ pid: 1, endpoint: `inproc://browsers-${port}` }] }, 1)
  const app = await nest.serve(node, () => ['lobby'], port)
  const url = `http://127.0.0.1:${port}/?room=lobby`
  publishOne(node, Chat, 'room.lobby', 'one')
  const events = await fetch(url)
  const post = request(url, { method: 'POST', agent: false, headers: { 'content-type': 'application/json' } })
  const answered = once(post, 'response')
  post.write('{"text":')
  await once(app.getHttpServer(), 'request')
  const closed = app.close()
  await expect(events.text()).rejects.toThrow('terminated')
  post.end('"two"}')
  expect((await answered)[0].resume().statusCode).toBe(201)
  await closed
})

it.skipIf(!hasNginx).each(['express', 'fastify'])(`the events of %s.js pass nginx${SKIP_NOTE}`, async (name) => {
  const [port] = (await freePorts(1)) as [number]
  const url = `http://127.0.0.1:${(await startNginx(port)).port}/events`
  const seen = collect(linesFrom(url))
  const env = { ...process.env, HOST: '127.0.0.1', CLUSTER_HOST: '127.0.0.1', PORT: `${port}`, CLUSTER_PORT: `${await freePortRange(64)}` }
  startNode([`examples/deploy/${name}.js`], { env })
  // Too few bytes to fill a buffer of nginx.
  const post = () => fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: '[9]' })
  await expect.poll(async () => (await post(), seen[0]), { ...PATIENCE, interval: 500 }).toMatchObject({ msg: [9] })
})
