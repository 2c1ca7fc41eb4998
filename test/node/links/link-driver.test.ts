/** A link driver over a hand-made transport. */
import { PLAIN_LINK } from '../protocol/plain.ts'
import { describe, expect, it } from 'vitest'
import type { ConnectionHandler, Connection, Frame, Transport } from '../../../src/common/ports/transport.ts'
import { entryOf, localNodeOf } from '../protocol/session-harness.ts'
import {
  type OutboundSession,
  enqueue,
  createOutboundSession,
} from '../../../src/node/protocol/session/outbound-session.ts'
import { LinkDriver, type SessionObserver } from '../../../src/node/links/link-driver.ts'
import { World } from '../world.ts'
import { configuredKeys } from '../../../src/common/keys/configured-keys.ts'
import { formatKey } from '../../../src/common/keys/key-text.ts'
import { generateKeyPair } from '../../../src/common/keys/x25519.ts'
import type { Incarnation } from '../../../src/common/model/envelope.ts'
import type { SessionReport } from '../../../src/node/protocol/wire/frames.ts'
import { encodeFrame } from '../../../src/node/protocol/wire/encode-frame.ts'

/** A transport that keeps each connection with the frames sent on it. */
function handMadeTransport(): {
  transport: Transport
  connections: { handler: ConnectionHandler; sent: Frame[]; closed: boolean }[]
} {
  const connections: { handler: ConnectionHandler; sent: Frame[]; closed: boolean }[] = []
  const connect = (_: string, __: object, handler: ConnectionHandler): Connection => {
    const connection = { handler, sent: [] as Frame[], closed: false }
    connections.push(connection)
    return { send: (frame) => connection.sent.push(frame), close: () => (connection.closed = true) }
  }
  const bind = (): never => {
    throw new Error('a link does not bind')
  }
  return { transport: { name: 'hand-made', connect, bind }, connections }
}

function driverOf(world: World, transport: Transport, keyed = false): LinkDriver {
  const node = { cluster: 'test', to: 2, endpoint: 'x', ...PLAIN_LINK, keyed }
  const address = { ...node, options: { maxPartBytes: 1 } }
  // The smallest random number makes each back-off as short as possible.
  return new LinkDriver(
    keyed ? world.environment : { ...world.environment, random: () => 0 },
    transport,
    address,
    () => undefined,
  )
}

const sessionFor = (observer: SessionObserver, pid = 1): OutboundSession =>
  createOutboundSession({ ...localNodeOf(), pid }, 2, 0, observer)
const ignoring = {
  recordSettlement: () => undefined,
  settled: () => undefined,
  linkState: () => undefined,
  established: () => undefined,
  refused: () => undefined,
  badFrame: () => undefined,
  linkFailed: () => undefined,
}

describe('a link driver', () => {
  it('never connects without keys where its nodes have keys', () => {
    const world = new World()
    const { transport, connections } = handMadeTransport()
    const driver = driverOf(world, transport, true)
    const reasons: (string | undefined)[] = []
    driver.add(sessionFor({ ...ignoring, linkState: (_, reason) => reasons.push(reason) }))
    world.run(6_000)
    expect(connections).toEqual([])
    expect(new Set(reasons)).toEqual(new Set(['this node has no public key for peer 2']))
    driver.close()
  })

  it('tries the key of each node at once where the peer refuses one, and then backs off', () => {
    const world = new World()
    const { transport, connections } = handMadeTransport()
    const driver = driverOf(world, transport, true)
    const [peer, ...pairs] = Array.from({ length: 4 }, generateKeyPair)
    const publicKey = formatKey(peer!.publicKey)
    const peers = new Map([[2, { pid: 2, endpoint: 'x', publicKey }]])
    for (const [index, pair] of pairs.entries()) {
      const pid = index + 3
      const keys = configuredKeys(pair, { pid, endpoint: 'x' }, peers)
      driver.add(createOutboundSession({ ...localNodeOf(), pid, keys }, 2, 0, ignoring))
    }
    const refuse = (): number => {
      const error = Object.assign(new Error('refused'), { code: 'EACCES' })
      connections.at(-1)?.handler.closed('refused', error)
      return connections.length
    }
    expect([refuse(), refuse(), refuse()]).toEqual([2, 3, 3])
    world.run(10)
    expect([connections.length, refuse()]).toEqual([4, 4])
    driver.close()
  })

  it('ignores a connection that it has closed', () => {
    const world = new World()
    const { transport, connections } = handMadeTransport()
    const driver = driverOf(world, transport)
    driver.add(sessionFor(ignoring))
    connections[0]?.handler.opened()
    // No answer in 5 s: closed, and dialed again.
    world.run(6_000)
    expect([connections.length, connections[0]?.closed]).toEqual([2, true])
    connections[1]?.handler.opened()
    connections[0]?.handler.frame([encodeFrame({ type: 'bye', sessions: [] })])
    connections[0]?.handler.closed('at last')
    world.run(100)
    expect([connections.length, connections[1]?.closed, connections[1]?.sent.length]).toEqual([
      2,
      false,
      1,
    ])
    driver.close()
  })

  it.each([0, 8])('dials soon if the peer called during a handshake that fails, after %i', (failures) => {
    const world = new World()
    const { transport, connections } = handMadeTransport()
    const address = { cluster: 'test', to: 2, endpoint: 'x', ...PLAIN_LINK, keyed: false }
    const driver = new LinkDriver(
      { ...world.environment, random: () => 0.999 },
      transport,
      { ...address, options: { maxPartBytes: 1 } },
      () => undefined,
    )
    driver.add(sessionFor(ignoring))
    for (let failed = 1; failed <= failures; failed++) {
      connections.at(-1)!.handler.closed('refused')
      while (connections.length === failed) world.run(50)
    }
    connections.at(-1)!.handler.opened()
    driver.peerStarted()
    connections.at(-1)!.handler.closed('reset')
    world.run(200)
    expect(connections).toHaveLength(failures + 2)
    driver.close()
  })

  it('does not dial once it is closed, even by an observer of a settlement', () => {
    const world = new World()
    const { transport, connections } = handMadeTransport()
    const driver = driverOf(world, transport)
    const session: OutboundSession = sessionFor({
      ...ignoring,
      settled: () => {
        driver.remove(session, false)
        driver.close()
      },
    })
    driver.add(session)
    // The same tick that finds the envelope too old would dial again.
    enqueue(session, entryOf(1, 1, 0))
    connections[0]?.handler.closed('refused')
    world.run(10_000)
    expect(connections).toHaveLength(1)
  })

  it('reports a malformed frame, and goes on', () => {
    const world = new World()
    const { transport, connections } = handMadeTransport()
    const driver = driverOf(world, transport)
    const details: string[] = []
    driver.add(sessionFor({ ...ignoring, badFrame: (detail) => details.push(detail) }))
    connections[0]?.handler.opened()
    connections[0]?.handler.frame([Uint8Array.of(99)])
    connections[0]?.handler.frame([encodeFrame({ type: 'ping', token: 1, requestsReports: true })])
    expect(details).toEqual([
      'unknown frame type 99',
      'the accepting side must not send frames of type 8',
    ])
    driver.close()
  })

  it('counts all settlements of a step before it reports any, and reports all it has counted', () => {
    const world = new World()
    const { transport, connections } = handMadeTransport()
    const driver = driverOf(world, transport)
    const calls: string[] = []
    const sessions: OutboundSession[] = [1, 3].map((pid) =>
      sessionFor(
        {
          ...ignoring,
          recordSettlement: ({ dead }) => calls.push(`${pid} counted ${dead.length}`),
          settled: ({ dead }) => {
            calls.push(`${pid} settled ${dead.length}`)
            for (const session of sessions) driver.remove(session, false)
          },
        },
        pid,
      ),
    )
    for (const session of sessions) driver.add(session)
    // The tick after the connection is closed finds both envelopes too old.
    for (const session of sessions) enqueue(session, entryOf(1, 1, 0))
    connections[0]?.handler.closed('refused')
    world.run(10_000)
    expect(calls).toEqual(['1 counted 1', '3 counted 1', '1 settled 1', '3 settled 1'])
    driver.close()
  })
})

describe('a link whose listener repeats an answer', () => {
  type Answer = (session: OutboundSession) => Uint8Array
  const REPEATS = 5_000
  const report = ({ epoch }: OutboundSession, more: Partial<SessionReport>): SessionReport => {
    const position = { toEpoch: 1, settled: 0, received: 0, credit: 100, replyCredit: 100 }
    return { pid: 1, epoch, ...position, gap: false, rejections: [], ...more }
  }
  const ack = (session: OutboundSession, more: Partial<SessionReport>): Uint8Array =>
    encodeFrame({ type: 'ack', sessions: [report(session, more)] })
  const welcome = (session: OutboundSession, received: number): Uint8Array => {
    const listener = { pid: 2, incarnation: '00000000000000bb' as Incarnation, features: 0 }
    const limits = { maxMessageBytes: 100, maxMessageValues: 100 }
    const sessions = [report(session, { received })]
    return encodeFrame({ type: 'welcome', nonce: session.nonce, ...listener, ...limits, sessions })
  }
  const helloRequired = (...pids: number[]): Uint8Array =>
    encodeFrame({ type: 'refused', nonce: 0, pids, reason: 'hello-required', detail: '' })
  const rejections = Array.from({ length: 2_000 }, (_, index) => {
    return { sequence: index + 1, reason: 'malformed', detail: '' } as const
  })

  function repeat(answer: Answer) {
    const world = new World()
    const { transport, connections } = handMadeTransport()
    const driver = driverOf(world, transport)
    const session = sessionFor(ignoring)
    driver.add(session)
    const first = connections[0]!
    first.handler.opened()
    let count = 0
    for (; count < REPEATS && !first.closed; count++) first.handler.frame([answer(session)])
    return { world, driver, session, connections, count }
  }

  it.each<[string, Answer]>([
    ['WELCOME of a former session', (session) => welcome(session, 1)],
    ['hello-required for its session', () => helloRequired(1)],
    ['hello-required for all', () => helloRequired()],
    ['ACK with many rejections', (session) => ack(session, { rejections })],
    ['a malformed frame', () => Uint8Array.of(99)],
  ])('disconnects for two seconds, and then works again: %s', { tags: 'slow' }, (_, answer) => {
    const { world, driver, session, connections, count } = repeat(answer)
    expect(count).toBeGreaterThan(100)
    expect(count).toBeLessThan(300)
    expect(session.reportedReason).toContain('too many malformed, oversized or repeated frames')
    driver.peerStarted()
    world.run(1_990)
    expect(connections).toHaveLength(1)
    world.run(20)
    connections[1]?.handler.opened()
    connections[1]?.handler.frame([welcome(session, 0)])
    expect(session.reportedState).toBe('up')
    driver.close()
  })

  it('stays connected for changes of credit, which an application may cause at any rate', () => {
    const { driver, count } = repeat((session) => ack(session, { credit: 0 }))
    expect(count).toBe(REPEATS)
    driver.close()
  })
})
