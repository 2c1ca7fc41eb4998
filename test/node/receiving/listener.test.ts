/** A listener that binds and moves, over a hand-made transport. */
import { describe, expect, it, vi } from 'vitest'
import type { BindingHandler } from '../../../src/common/ports/transport.ts'
import { clusterText } from '../../../src/node/protocol/wire/channel-text.ts'
import { encodeFrame } from '../../../src/node/protocol/wire/encode-frame.ts'
import { Listener, type ListenerParts } from '../../../src/node/receiving/listener.ts'
import { see } from '../../services/flow/cluster.ts'
import { manualTime } from '../../services/flow/manual-time.ts'
import { PLAIN_HELLO } from '../protocol/plain.ts'

const IN_USE = Object.assign(new Error('taken'), { code: 'EADDRINUSE' })

function setUp(failsFast = false) {
  const time = manualTime()
  const log: string[] = []
  const handlers = new Map<string, BindingHandler>()
  const bind = (endpoint: string, _: unknown, handler: BindingHandler) => {
    handlers.set(endpoint, handler)
    log.push(`bind ${endpoint}`)
    return {
      send: () => log.push(`send at ${endpoint}`),
      close: (lingerMs: number) => log.push(`close ${endpoint} ${lingerMs}`),
    }
  }
  const receiverOf = (channel = 'main') => ({
    connections: ['one'],
    withSecurity: (options: unknown) => options,
    knows: () => false,
    frame: (connection: string) => log.push(`${channel} reads ${connection}`),
    disconnected: (connection: string) => log.push(`${channel} forgets ${connection}`),
    excuse: (connection: string) => log.push(`${channel} excuses ${connection}`),
  })
  const listener = new Listener({
    environment: time.environment,
    transport: { bind },
    endpoint: 'old',
    failsFast,
    events: {
      next: ({ type, endpoint = '' }: Record<string, string>) =>
        log.push(`${type} ${endpoint}`.trim()),
    },
    bound: {
      next: () => {},
      complete: () => {},
      error: ({ code }: { code: string }) => log.push(code),
    },
    receiverOf,
  } as unknown as ListenerParts)
  listener.bind()
  log.length = 0
  return {
    time,
    listener,
    at: (endpoint: string) => handlers.get(endpoint)!,
    take: () => log.splice(0),
  }
}

it.each([
  [false, ['bind old']],
  [true, ['bind-failed', 'ADDRESS_IN_USE']],
])('tries an address in use again unless it has others: %s', (failsFast, expected) => {
  const { time, at, take } = setUp(failsFast)
  at('old').failed(IN_USE)
  time.run(20)
  expect(take()).toEqual(expected)
})

describe('a move', () => {
  it('to an address in use says what to do', () => {
    const { listener, at } = setUp()
    const moved = see(listener.move('new'))
    at('new').failed(IN_USE)
    expect(moved.error?.message).toBe(
      'new is in use: stop the process that is using it, or give this pid a different address',
    )
  })

  it('closes the former binding once the next is bound, and forgets all connections', () => {
    const { listener, at, take } = setUp()
    const hello = { type: 'hello', version: 2, nonce: 1, to: 9, offers: [] } as const
    at('old').frame('two', [
      encodeFrame({ ...hello, ...PLAIN_HELLO, cluster: clusterText('test', 'jobs') }),
    ])
    const moved = see(listener.move('new'))
    listener.send('one', [])
    expect(take()).toEqual(['jobs reads two', 'bind new', 'send at old'])
    at('new').bound('new:1')
    at('old').closed()
    listener.send('one', [])
    expect([moved.values, moved.end]).toEqual([['new:1'], 'complete'])
    expect(take()).toEqual([
      'close old 0',
      ...['jobs forgets two', 'main excuses two', 'main forgets one', 'main excuses one'],
      ...['bound new:1', 'send at new'],
    ])
  })

  it.each(['ADDRESS_IN_USE', 'open'])('that fails or is given up changes nothing: %s', (end) => {
    const { listener, at, take } = setUp()
    const moved = see(listener.move('new'))
    if (end === 'open') moved.subscription?.unsubscribe()
    else at('new').failed(IN_USE)
    at('new').closed()
    listener.send('one', [])
    expect([moved.end.split(' ')[0], take()]).toEqual([
      end,
      ['bind new', 'close new 0', 'send at old'],
    ])
  })
})

describe('a further binding', () => {
  function withTwo() {
    const parts = setUp()
    const added = see(parts.listener.add('new'))
    parts.at('new').bound('new')
    expect([added.values, parts.take()]).toEqual([['new'], ['bind new', 'bound new']])
    return parts
  }

  it('keeps its connections apart from those of the first, although their ids are the same', () => {
    const { listener, at, take } = withTwo()
    for (const endpoint of ['old', 'new']) at(endpoint).frame('one', [Buffer.alloc(1)])
    const connections = take().map((line) => line.replace('main reads ', ''))
    expect(connections.map((one) => listener.endpointOf(one))).toEqual(['old', 'new'])
    for (const connection of connections) listener.send(connection, [])
    at('new').disconnected('one')
    expect(take().slice(0, 3)).toEqual([
      'send at old',
      'send at new',
      `main forgets ${connections[1]}`,
    ])
  })

  it.each(['old', 'new'])('is not opened again for %s', (endpoint) => {
    const { listener, take } = withTwo()
    expect([see(listener.add(endpoint)).values, take()]).toEqual([[endpoint], [`bound ${endpoint}`]])
  })

  it.each([
    ['old', 'new'],
    ['new', 'old'],
  ])('is awaited by a close, if %s closes before %s', (earlier, later) => {
    const { listener, at, take } = withTwo()
    const onClosed = vi.fn()
    listener.close(5, onClosed)
    expect(take()).toEqual(['close old 5', 'close new 5'])
    at(earlier).closed()
    expect(onClosed).not.toHaveBeenCalled()
    at(later).closed()
    expect(onClosed).toHaveBeenCalledOnce()
  })

  it('that fails changes nothing, and can be tried again', () => {
    const { listener, at, take } = setUp()
    const added = see(listener.add('new'))
    const failed = at('new')
    failed.failed(IN_USE)
    see(listener.add('new'))
    failed.closed()
    listener.close(0, () => {})
    expect([added.end, take()]).toEqual([
      'ADDRESS_IN_USE EADDRINUSE',
      ['bind new', 'bind new', 'close old 0', 'close new 0'],
    ])
  })
})
