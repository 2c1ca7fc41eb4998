/** Memory that an envelope hands over: detached at the sender, whole at the receivers. */
import { afterEach, describe, expect, it } from 'vitest'
import { firstValueFrom, from, lastValueFrom, mergeMap, take, toArray } from 'rxjs'
import type { Observable } from 'rxjs'
import type { DeadLetter } from '../../src/common/model/dead-letter.ts'
import type { Envelope } from '../../src/common/model/envelope.ts'
import { reply } from '../../src/common/model/reply.ts'
import { BROADCAST } from '../../src/common/model/pid.ts'
import type { ClusterNode } from '../../src/node/cluster-node.ts'
import { replyWith } from '../../src/services/requests/reply-with.ts'
import { request } from '../../src/services/requests/request.ts'
import type { ConnectionHandler, Frame, Transport } from '../../src/common/ports/transport.ts'
import { decodeFrame } from '../../src/node/protocol/wire/decode-frame.ts'
import { encodeFrame } from '../../src/node/protocol/wire/encode-frame.ts'
import { FEATURE } from '../../src/node/protocol/wire/features.ts'
import { collect } from './collect.ts'
import { Real } from './real.ts'
import { World } from './world.ts'

const KIB = 1024
/** Without the types of browsers, TypeScript does not know it. */
const { Memory } = (globalThis as unknown as WithWebAssembly).WebAssembly

interface WithWebAssembly {
  readonly WebAssembly: {
    readonly Memory: new (options: { readonly initial: number }) => { readonly buffer: ArrayBuffer }
  }
}

let world: World | undefined
let real: Real | undefined
afterEach(async () => {
  world?.end()
  await real?.close()
  world = real = undefined
})

type Pair = [ClusterNode, ClusterNode, ...ClusterNode[]]

function inMemory(count = 2, settings = {}): Pair {
  world = new World()
  return world.cluster(count, settings) as Pair
}

async function overTcp(count = 2): Promise<Pair> {
  real = new Real()
  return (await real.cluster(count)) as Pair
}

/** Bytes that begin 8 bytes into memory of their own. */
function bytesOf(fill: number, length = 100 * KIB): Uint8Array {
  return new Uint8Array(new ArrayBuffer(length + 16), 8, length).fill(fill)
}

function isFilled(bytes: unknown, fill: number, length = 100 * KIB): boolean {
  return bytes instanceof Uint8Array && bytes.length === length && bytes.every((b) => b === fill)
}

describe('transfer', () => {
  it('detaches the memory at once, and delivers it: small and large, of one message', async () => {
    const [one, two] = await overTcp()
    const received = lastValueFrom(two.inbox.pipe(take(3), toArray()))
    const [a, b, small] = [bytesOf(1), bytesOf(2), bytesOf(3, 5)]
    const rest = { text: 'x'.repeat(40 * KIB), plain: bytesOf(4) }
    const msg = { a, list: [b, small, new Uint8Array()], rest }
    one.outbox.next({ pid: 2, msg, transfer: [small.buffer, b.buffer, a.buffer] })
    expect([a.length, b.length, small.length, rest.plain.length]).toEqual([0, 0, 0, 100 * KIB])
    const more = bytesOf(5)
    const receipts = one.deliver({ pid: 2, msg: more, transfer: [more.buffer] })
    expect(more.length).toBe(0)
    await firstValueFrom(receipts)
    one.outbox.next({ pid: 2, msg: 'last' })
    const [first, second, last] = await received
    const got = first?.msg as typeof msg
    expect([isFilled(got.a, 1), isFilled(got.list[0], 2), isFilled(got.list[1], 3, 5)]).toEqual([
      true,
      true,
      true,
    ])
    expect(got.rest.text).toBe(rest.text)
    expect(isFilled(got.rest.plain, 4)).toBe(true)
    expect(isFilled(second?.msg, 5)).toBe(true)
    expect(last?.msg).toBe('last')
    expect(one.stats().copied).toBe(0)
  })

  it('gives one memory to all receivers, each of which may change what it gets', () => {
    const nodes = inMemory(3)
    const received = nodes.slice(1).map((node) => collect(node.inbox))
    const bytes = bytesOf(1)
    nodes[0].outbox.next({ pid: BROADCAST, msg: [bytes], transfer: [bytes.buffer] })
    world?.run(100)
    for (const [envelope] of received) {
      const [got] = (envelope as Envelope).msg as [Uint8Array]
      expect(isFilled(got, 1)).toBe(true)
      got.fill(9)
    }
  })

  it('works for a request and its reply', async () => {
    const [one, two] = await overTcp()
    two.inbox.subscribe((envelope) => {
      const answer = bytesOf(2)
      two.outbox.next({ ...reply(envelope, answer), transfer: [answer.buffer] })
    })
    const question = bytesOf(1)
    const answers = request(one, { pid: 2, msg: question, transfer: [question.buffer] })
    expect(isFilled((await firstValueFrom(answers)).msg, 2)).toBe(true)
    expect(question.length).toBe(0)
  })

  it('works for the replies of a handler; a wrong list ends the request', async () => {
    const [one, two] = inMemory()
    const answers: Uint8Array[] = []
    const transfer = (answer: Uint8Array): ArrayBufferLike[] =>
      answers.push(answer) === 1 ? [answer.buffer] : [answer.buffer, answer.buffer]
    two.inbox.pipe(replyWith(two, () => bytesOf(2), { transfer })).subscribe()
    const outcomes: unknown[] = []
    for (const msg of ['first', 'second']) {
      request(one, { pid: 2, msg }, { scheduler: world?.scheduler }).subscribe({
        next: (envelope) => outcomes.push(isFilled(envelope.msg, 2)),
        error: (error: Error) => outcomes.push(error.message),
      })
    }
    world?.run(100)
    expect(outcomes).toEqual([
      true,
      expect.stringMatching(/REPLY_NOT_SENT.*transfer\[1\]: the same/),
    ])
    expect(answers.map(({ length }) => length)).toEqual([0, 100 * KIB])
  })

  it('forwards what arrived under load, and neither end changes it', async () => {
    const [one, two, three] = (await overTcp(3)) as [ClusterNode, ClusterNode, ClusterNode]
    const count = 300
    const sizeOf = (index: number): number => (40 + (index % 7) * 30) * KIB
    two.inbox.subscribe(({ msg }) => {
      const bytes = (msg as { bytes: Uint8Array }).bytes
      const transfer = bytes[0] === 0 ? undefined : [bytes.buffer]
      two.outbox.next({ pid: 3, msg: [bytes], transfer })
      // Memory of ZeroMQ may stay attached: then it was copied.
      bytes.fill(0xee)
    })
    const received = lastValueFrom(three.inbox.pipe(take(count), toArray()))
    const indices = Array.from({ length: count }, (_, index) => index)
    const send = (index: number): Observable<unknown> => {
      const bytes = bytesOf(index % 3, sizeOf(index))
      // Copies go into memory that is reused after each receipt.
      const transfer = index % 2 === 0 ? undefined : [bytes.buffer]
      return one.deliver({ pid: 2, msg: { bytes }, transfer })
    }
    await lastValueFrom(from(indices).pipe(mergeMap(send, 8)))
    const damaged = (await received).filter(
      ({ msg }, index) => !isFilled((msg as [unknown])[0], index % 3, sizeOf(index)),
    )
    expect(damaged).toHaveLength(0)
  })

  it('copies and counts what cannot be handed over', () => {
    const [one, two] = inMemory()
    const received = collect(two.inbox)
    const pooled = Buffer.from('of the pool that small Buffers share')
    const wasm = new Uint8Array(new Memory({ initial: 1 }).buffer).fill(1)
    const shared = new Uint8Array(new SharedArrayBuffer(64 * KIB)).fill(2)
    for (const msg of [pooled, wasm, shared, wasm]) {
      one.outbox.next({ pid: 2, msg, transfer: [msg.buffer] })
      expect(msg.length).toBeGreaterThan(0)
    }
    wasm.fill(9)
    shared.fill(9)
    world?.run(100)
    expect(String(received[0]?.msg && Buffer.from(received[0].msg as Uint8Array))).toBe(
      String(pooled),
    )
    const [, first, second, third] = received
    expect(isFilled(first?.msg, 1, 64 * KIB)).toBe(true)
    expect(isFilled(second?.msg, 2, 64 * KIB)).toBe(true)
    expect(isFilled(third?.msg, 1, 64 * KIB)).toBe(true)
    expect(one.stats().copied).toBe(4)
  })

  it.each([
    ['no array', (b: Uint8Array) => b.buffer, 'transfer: expected an array of ArrayBuffers'],
    ['a view', (b: Uint8Array) => [b], 'transfer[0]: expected an ArrayBuffer, got 10 bytes'],
    ['a text', () => ['x'], 'transfer[0]: expected an ArrayBuffer, got "x"'],
    ['a buffer twice', (b: Uint8Array) => [b.buffer, b.buffer], 'transfer[1]: the same Arr'],
    ['another buffer', (b: Uint8Array) => [b.buffer, bytesOf(1).buffer], 'transfer[1]: no Uint8'],
  ])('of %s is a dead letter, and detaches nothing', (_, listOf, detail) => {
    const [one] = inMemory()
    const dead = collect(one.deadLetters)
    const bytes = bytesOf(1, 10)
    const envelope = { pid: 2, msg: { bytes }, transfer: listOf(bytes) as ArrayBuffer[] }
    one.outbox.next(envelope)
    expect(dead).toMatchObject([{ reason: 'invalid', envelope }])
    expect(dead[0]?.detail).toContain(detail)
    expect(bytes.length).toBe(10)
  })

  it('leaves the memory of an envelope that cannot be sent, and returns what was not delivered', () => {
    const [one] = inMemory(2, { maxMessageBytes: 200 * KIB })
    const dead: DeadLetter[] = collect(one.deadLetters)
    const [large, strange, lost] = [bytesOf(1, 201 * KIB), bytesOf(2), bytesOf(3)]
    one.outbox.next({ pid: 2, msg: large, transfer: [large.buffer] })
    one.outbox.next({ pid: 2, msg: [strange, () => 1], transfer: [strange.buffer] })
    one.outbox.next({ pid: 7, msg: [lost], transfer: [lost.buffer] })
    expect(dead.map(({ reason }) => reason)).toEqual(['too-large', 'not-encodable', 'unknown-pid'])
    expect([large.length, strange.length, lost.length]).toEqual([201 * KIB, 100 * KIB, 0])
    expect(isFilled(((dead[2] as DeadLetter).envelope.msg as [Uint8Array])[0], 3)).toBe(true)
  })

  it('of memory that was handed over before is a dead letter that says so', () => {
    const [one] = inMemory()
    const dead = collect(one.deadLetters)
    const bytes = bytesOf(1)
    const envelope = { pid: 2, msg: { bytes }, transfer: [bytes.buffer] }
    one.outbox.next(envelope)
    one.outbox.next(envelope)
    one.outbox.next({ pid: 2, msg: { bytes } })
    expect(dead.map(({ detail }) => detail)).toEqual([
      'transfer[0]: this ArrayBuffer is empty because it has already been transferred',
      'msg.bytes: cannot carry bytes whose buffer has been transferred: send a copy',
    ])
  })

  it('is recorded at both ends', () => {
    const [one, two] = inMemory(2, { recordEvents: 100 })
    const bytes = bytesOf(1)
    one.outbox.next({ pid: 2, msg: { bytes }, transfer: [bytes.buffer] })
    world?.run(100)
    for (const [node, type] of [
      [one, 'sent'],
      [two, 'received'],
    ] as const) {
      const event = node.recording()?.events.find((each) => each.type === type)
      const { msg } = event as { msg: { bytes: Uint8Array } }
      expect(isFilled(msg.bytes, 1)).toBe(true)
    }
  })

  it('reaches a peer whose implementation has no separate binaries, in one body', () => {
    world = new World()
    const parts: number[] = []
    const transport = withoutFeature(world.transport(), (frame) => parts.push(frame.length))
    const one = world.open(1, [1, 2], {}, transport)
    const received = collect(world.open(2, [1, 2]).inbox)
    world.run(1_000)
    const [a, b] = [bytesOf(1), bytesOf(2)]
    one.outbox.next({ pid: 2, msg: [a, 'between', b], transfer: [a.buffer, b.buffer] })
    world.run(100)
    const [first, text, second] = (received[0] as Envelope).msg as [Uint8Array, string, Uint8Array]
    expect([isFilled(first, 1), text, isFilled(second, 2)]).toEqual([true, 'between', true])
    expect(Math.max(...parts)).toBe(2)
  })
})

/** Clears the bit in each WELCOME that arrives, as an older listener does. */
function withoutFeature(transport: Transport, onSent: (frame: Frame) => void): Transport {
  const clear = (parts: Frame): Frame => {
    const frame = decodeFrame(parts)
    if (frame.type !== 'welcome') return parts
    return [encodeFrame({ ...frame, features: frame.features & ~FEATURE.separateBinaries })]
  }
  return {
    ...transport,
    connect: (endpoint, options, handler) => {
      const connection = transport.connect(endpoint, options, {
        opened: () => handler.opened(),
        frame: (parts) => handler.frame(clear(parts)),
        closed: (reason, error) => handler.closed(reason, error),
      } satisfies ConnectionHandler)
      return {
        send: (frame) => {
          onSent(frame)
          connection.send(frame)
        },
        close: (lingerMs) => connection.close(lingerMs),
      }
    },
  }
}
