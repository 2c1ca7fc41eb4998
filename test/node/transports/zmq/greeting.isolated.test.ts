/** A relay greets for libzmq, which saves turns of the event loop in each handshake. */
import { once } from 'node:events'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import {
  CALLER_GREETING,
  listenerGreeting,
} from '../../../../src/node/transports/zmq/hardened/greeting.ts'
import { RELAYED_SOCKET, Relay } from '../../../../src/node/transports/zmq/hardened/relay.ts'
import { DEFAULT_TUNING } from '../../../../src/node/transports/zmq/sockets.ts'
import { zmqTransport } from '../../../../src/node/transports/zmq/zmq-transport.ts'
import { AllowList } from '../keyed-transport.ts'
import { LIMITS, TestConnection, bindTo } from '../recorded-ends.ts'

const HOST = '127.0.0.1'
const GREETING = listenerGreeting('CURVE')
const hardening = { maxConnectionsPerAddress: 3 }

function closedAfterTest(socket: Socket): Socket {
  onTestFinished(() => void socket.destroy())
  return socket.on('error', () => undefined)
}

/** Listens for one connection, which is paused like those of a hardened binding. */
async function listen(): Promise<{ port: number; accepted: Promise<Socket> }> {
  const server = createServer({ ...RELAYED_SOCKET, pauseOnConnect: true })
  onTestFinished(() => void server.close())
  await once(server.listen(0, HOST), 'listening')
  const accepted = once(server, 'connection').then(([socket]) => closedAfterTest(socket as Socket))
  return { port: (server.address() as AddressInfo).port, accepted }
}

/** Resolves with all that has arrived, once that is at least `count` bytes. */
function read(socket: Socket, count = 1): Promise<Buffer> {
  let all = Buffer.alloc(0)
  return new Promise((resolve) => {
    socket.resume().on('data', (bytes: Buffer) => {
      all = Buffer.concat([all, bytes])
      if (all.length >= count) resolve(all)
    })
  })
}

describe('before it has heard from its peer', () => {
  it.each([
    ['with keys', { security: new AllowList('one', []) }, GREETING],
    ['without keys', {}, listenerGreeting('NULL')],
  ])('a hardened binding %s sends the whole greeting of libzmq', async (_, keys, answer) => {
    const dial = async (options: object): Promise<Socket> => {
      const binding = await bindTo(zmqTransport(), `tcp://${HOST}:0`, {
        ...LIMITS,
        ...keys,
        ...options,
      })
      onTestFinished(() => binding.close())
      return closedAfterTest(connect(Number(new URL(binding.endpoint).port), HOST))
    }
    const toLibzmq = await dial({})
    toLibzmq.write(answer.subarray(0, -1))
    const expected = await read(toLibzmq, answer.length)
    expect(await read(await dial({ hardening }))).toEqual(expected)
  })

  it('a hardened caller sends its version, but not its mechanism', async () => {
    const { port, accepted } = await listen()
    const connection = new TestConnection(zmqTransport(), `tcp://${HOST}:${port}`, {
      ...LIMITS,
      hardening,
    })
    onTestFinished(() => connection.close())
    expect(await read(await accepted)).toEqual(Buffer.from(CALLER_GREETING))
  })
})

// Plain sockets play the peer and the DEALER. Linux delivers their bytes during the write, so no
// other thread affects the count of turns.
describe.runIf(process.platform === 'linux')('a relay', () => {
  async function openRelay() {
    const { port, accepted } = await listen()
    const peer = closedAfterTest(connect(port, HOST))
    const [outer] = await Promise.all([accepted, once(peer, 'connect')])
    await nextTurn()
    const relay = new Relay(outer, { ...LIMITS, overheadBytes: 0 }, DEFAULT_TUNING, {
      failed: expect.fail,
    })
    const endpoint = (await relay.listen(GREETING))!
    const { protocol, port: innerPort } = new URL(endpoint)
    const dealer =
      protocol === 'ipc:'
        ? connect(endpoint.slice('ipc://'.length))
        : connect(Number(innerPort), HOST)
    return { peer, dealer: closedAfterTest(dealer) }
  }

  async function turnsUntilRead(socket: Socket): Promise<number> {
    let turns = 0
    for (; socket.bytesRead === 0; turns++) await nextTurn()
    return turns
  }

  it('has greeted the peer after one turn, and passed on its answer after two', async () => {
    const { peer, dealer } = await openRelay()
    peer.write(GREETING)
    dealer.write(GREETING)
    expect(await Promise.all([peer, dealer].map(turnsUntilRead))).toEqual([1, 2])
  })

  it.each([1, 10, 64, 65, 100])(
    'does not repeat a greeting that comes in pieces of %i bytes',
    async (size) => {
      const { peer, dealer } = await openRelay()
      const sent = Buffer.concat([GREETING, Buffer.from('the first command')])
      const received = read(peer, sent.length)
      await once(dealer, 'connect')
      for (let at = 0; at < sent.length; at += size) {
        await nextTurn()
        dealer.write(sent.subarray(at, at + size))
      }
      expect(await received).toEqual(sent)
    },
  )
})
