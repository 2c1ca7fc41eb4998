/** The inbox by itself: batches in borrowed memory, and senders that are removed in the middle. */
import { afterEach, describe, expect, it } from 'vitest'
import { VirtualAction, VirtualTimeScheduler } from 'rxjs'
import type { Incarnation, Envelope } from '../../../src/common/model/envelope.ts'
import { type Codec, NotDecodableError } from '../../../src/common/ports/codec.ts'
import { Inbox } from '../../../src/node/receiving/inbox.ts'
import type { SenderRateLimits } from '../../../src/node/receiving/sender-rates.ts'
import type { InboxReport } from '../../../src/node/receiving/receiver-driver.ts'
import { DEFAULT_LIMITS } from '../../../src/common/model/limits.ts'
import { NodeCounters } from '../../../src/node/counters.ts'
import type { DataBatch, Rejection } from '../../../src/node/protocol/wire/frames.ts'
import type { InboundBatch } from '../../../src/node/protocol/session/inbound-session.ts'
import { messagePack } from '../../../src/common/codec/message-pack.ts'
import type { EncodedEntry } from '../../../src/node/protocol/wire/entry.ts'
import { dataFrameOf, entryWith } from '../protocol/entries.ts'
import { headroom, writeEntryHeader } from '../../../src/node/protocol/wire/entry.ts'
import { decodeFrame } from '../../../src/node/protocol/wire/decode-frame.ts'
import { createInboundSession, settleEarly } from '../../../src/node/protocol/session/inbound-session.ts'
import { ReplyConsumers } from '../../../src/node/receiving/reply-consumers.ts'
import type { ReplyConsumer } from '../../../src/common/ports/mailbox.ts'
import type { ClusterNode } from '../../../src/node/cluster-node.ts'
import { World } from '../world.ts'

/** A message is one byte; 255 cannot be decoded. */
const bytes: Codec = {
  name: 'bytes',
  recycle: () => undefined,
  encode: () => ({ memory: new Uint8Array(), start: 0, end: 0, values: 1 }),
  decode: (all, start, end) => {
    if (all[start] === 255) throw new NotDecodableError('255 is no message')
    return end - start === 1 ? all[start] : `${end - start} bytes`
  },
}

const ignore = (): void => undefined

/** Returns a consumer of every reply. */
function consumerOf(reply: ReplyConsumer['reply']): ReplyConsumer {
  return { expects: () => true, reply, closed: ignore, peerRestarted: ignore }
}

/** An inbox, and a receiver driver that only writes down what is reported to it. */
class InboxHarness {
  readonly settled: [pid: number, count: number, rejections: readonly Rejection[]][] = []
  readonly pauses: boolean[] = []
  readonly counters = new NodeCounters()
  /** The clock: a subscriber that takes time advances it. */
  nowMs = 0
  readonly #scheduler = new VirtualTimeScheduler(VirtualAction, 0)
  readonly #microtasks: (() => void)[] = []
  readonly #tasks: (() => void)[] = []
  readonly inbox: Inbox
  readonly #sessions = new Map<number, ReturnType<typeof createInboundSession>>()

  constructor(codec: Codec = bytes, rates: Partial<SenderRateLimits> = {}) {
    this.inbox = new Inbox({
      environment: {
        microtask: (work) => this.#microtasks.push(work),
        monotonicMs: () => this.nowMs,
        scheduler: this.#scheduler,
        task: (work) => this.#tasks.push(work),
      },
      receiver: {
        takePending: () => this.#take(),
        setPaused: (paused) => this.pauses.push(paused),
      },
      codec,
      limits: {
        ...DEFAULT_LIMITS,
        bufSize: 100,
        maxMessageBytes: codec === bytes ? 10 : 1_000,
        ...rates,
      },
      counters: this.counters,
      events: { next: () => undefined },
      replyConsumers: new ReplyConsumers({}),
      probe: undefined,
    })
  }

  /** A batch of one-byte messages from `pid`; an earlier batch brought the first `skip` of them. */
  batch(pid: number, messages: readonly number[], skip = 0): InboundBatch {
    const bodies = messages.map((message) => new Array(message < 0 ? -message : 1).fill(message))
    return this.batchOf(pid, bodies.map((body) => entryWith(body)), skip) // prettier-ignore
  }

  /** A batch of entries from `pid`; an earlier batch brought the first `skip` of them. */
  batchOf(pid: number, all: readonly EncodedEntry[], skip = 0): InboundBatch {
    const parts = dataFrameOf(all, { pid })
    const frame = decodeFrame(parts)
    if (frame.type !== 'data') throw new Error('not a DATA frame')
    const identity = {
      pid,
      incarnation: '00000000000000aa' as Incarnation,
      epoch: 1,
      toEpoch: 1,
      connection: 'c',
      formerConnection: undefined,
      provenKey: undefined,
      ofPid: { bytes: 0 },
    }
    const session = this.#sessions.get(pid) ?? createInboundSession(identity)
    this.#sessions.set(pid, session)
    const entries = frame.batches[0] as DataBatch
    return { session, first: skip + 1, count: all.length - skip, skip, bytes: 0, entries }
  }

  /** What the driver does with the batches of a step. */
  deliver(...batches: readonly InboundBatch[]): void {
    for (const batch of batches) this.inbox.enqueue(batch)
    this.#take()
    this.inbox.copyBorrowed()
  }

  /** Subscribes, and lets the present task end. */
  subscribe(next: (envelope: Envelope) => void = () => undefined): void {
    this.inbox.envelopes.subscribe(next)
    this.runMicrotasks()
  }

  /** Runs what was scheduled for after the present task. */
  runMicrotasks(): void {
    for (const work of this.#microtasks.splice(0)) work()
  }

  /** Discards the senders that are not in `members`. */
  discardNonMembers(...members: readonly number[]): void {
    this.#report(this.inbox.discardNonMembers(new Set(members)))
  }

  /** Lets `ms` pass, and runs the timers and tasks that are due. */
  runTimers(ms: number): void {
    for (let passed = 0; passed < ms; passed++) {
      this.nowMs++
      this.#scheduler.maxFrames = this.nowMs
      this.#scheduler.flush()
      this.runTasks()
    }
  }

  /** Runs one iteration of the event loop. @returns whether anything was due */
  runTasks(): boolean {
    const tasks = this.#tasks.splice(0)
    for (const work of tasks) work()
    return tasks.length > 0
  }

  #take(): void {
    this.inbox.startTaking()
    while (this.#report(this.inbox.take()));
  }

  #report(report: InboxReport | undefined): boolean {
    if (report?.type === 'settled') {
      this.settled.push([report.session.pid, report.count, report.rejections])
    }
    return report !== undefined
  }
}

describe('error replies from the network', () => {
  const codec = messagePack()
  const entryOf = (msg: unknown, re?: number) => {
    const { memory, start, end } = codec.encode(msg, 0)
    return entryWith(memory.subarray(start, end), 1, re, true)
  }
  const error = { code: 'FULL', message: 'later' }
  const malformed = 'an error reply must have the fields re, code and message'

  it('lose further fields, and are rejected without re, code or message', () => {
    const harness = new InboxHarness(messagePack())
    const received: Envelope[] = []
    harness.subscribe((envelope) => received.push(envelope))
    const entries = [
      entryOf({ ...error, more: 1n }, 7),
      entryOf(error),
      entryOf({ code: 'FULL' }, 7),
      entryOf('FULL', 7),
    ]
    harness.deliver(harness.batchOf(1, entries))
    expect(received).toStrictEqual([
      { pid: 1, incarnation: '00000000000000aa', msgId: 1, re: 7, error, msg: undefined },
    ])
    const rejections = [2, 3, 4].map((sequence) => ({
      sequence,
      reason: 'malformed',
      detail: malformed,
    }))
    expect(harness.settled).toEqual([[1, 4, rejections]])
  })

  it('overtake a pause only if they are valid', () => {
    const harness = new InboxHarness(messagePack())
    const replies: unknown[] = []
    harness.subscribe()
    const resume = harness.inbox.pause()
    const reply = (envelope: Envelope): void => void replies.push(envelope.error)
    harness.inbox.consumeReplies(1, consumerOf(reply))
    harness.deliver(harness.batchOf(1, [entryOf('FULL', 7), entryOf({ ...error, more: 1n }, 7)]))
    expect(replies).toEqual([error])
    expect(harness.settled).toEqual([])
    resume()
    const rejections = [{ sequence: 1, reason: 'malformed', detail: malformed }]
    expect(harness.settled).toEqual([[1, 1, rejections]])
  })
})

describe('a search for replies in what is pending', () => {
  it('decodes no reply to a request that has ended: a peer may send any number', () => {
    const decoded: unknown[] = []
    const decode: Codec['decode'] = (all, start) => decoded.push(all[start])
    const harness = new InboxHarness({ ...bytes, decode })
    const { inbox } = harness
    inbox.pause()
    inbox.ignoreReplies(7)
    const entries = [entryWith([1], 1), entryWith([2], 2, 7), entryWith([3], 3, 7)]
    harness.deliver(harness.batchOf(1, entries))
    expect([decoded, inbox.lateReplies, inbox.received]).toEqual([[], 2, 2])
  })

  it('does not read the headers of what it passes, which takes longer than all else', () => {
    const harness = new InboxHarness()
    const replies: unknown[] = []
    const consumer = consumerOf(({ msg }) => void replies.push(msg))
    harness.inbox.pause()
    harness.inbox.consumeReplies(1, consumer)
    // Reading them would find a text that is too short.
    const headers = Uint8Array.of(0, 2, 0, 9)
    const memory = new Uint8Array(headroom(undefined, headers) + 1)
    const meta = { msgId: 1, re: undefined, headers, isError: false }
    writeEntryHeader(memory, 0, memory.length, meta)
    const entry = { memory, start: 0, end: memory.length }
    harness.deliver(harness.batchOf(1, [entry, entryWith([2], 2, 7)]))
    expect(replies).toEqual([2])
  })
})

describe('the inbox', () => {
  it('copies the batches that it cannot take at once, since the transport reuses their memory', () => {
    const harness = new InboxHarness()
    const received: unknown[] = []
    let resume = (): void => undefined
    harness.subscribe(({ msg }) => {
      received.push(msg)
      if (msg === 2) resume = harness.inbox.pause()
    })
    const batch = harness.batch(1, [0, 1, 2, 3, 4], 1)
    harness.deliver(batch)
    for (const part of batch.entries.parts) part.fill(0)
    const second = harness.batch(1, [5])
    harness.deliver(second)
    for (const part of second.entries.parts) part.fill(0)
    resume()
    expect(received).toEqual([1, 2, 3, 4, 5])
    expect(harness.settled.map(([, count]) => count)).toEqual([2, 2, 1])
    expect(harness.pauses).toEqual([true, false])
  })

  it('rejects an entry that cannot be decoded or is too large, by its number, and goes on', () => {
    const harness = new InboxHarness()
    const received: unknown[] = []
    harness.subscribe(({ msg }) => received.push(msg))
    harness.deliver(harness.batch(1, [7, 255, -11, 8]))
    expect(received).toEqual([7, 8])
    expect(harness.settled).toMatchObject([
      [
        1,
        4,
        [
          { sequence: 2, reason: 'undecodable' },
          { sequence: 3, reason: 'too-large' },
        ],
      ],
    ])
  })

  it('rejects the rest of a batch that is truncated', () => {
    const harness = new InboxHarness()
    harness.subscribe()
    const batch = harness.batch(1, [1, 2, 3])
    harness.deliver({ ...batch, entries: { ...batch.entries, end: batch.entries.end - 1 } })
    expect(harness.settled).toMatchObject([[1, 3, [{ sequence: 3, reason: 'malformed' }]]])
  })

  it('does not take again what it took early, if the sender repeats it', () => {
    const harness = new InboxHarness()
    const received: unknown[] = []
    harness.subscribe(({ msg }) => received.push(msg))
    const batch = harness.batch(1, [1, 2, 3])
    settleEarly(batch.session, [{ first: 2, last: 2 }], 0, false)
    harness.deliver(batch)
    expect(received).toEqual([1, 3])
    expect(harness.settled).toEqual([[1, 2, []]])
  })

  it('ignores what is left of a batch behind its last entry', () => {
    const harness = new InboxHarness()
    const received: unknown[] = []
    harness.subscribe(({ msg }) => received.push(msg))
    const batch = harness.batch(1, [1, 2, 3])
    harness.deliver({ ...batch, count: 2 })
    expect(received).toEqual([1, 2])
    expect(harness.settled).toEqual([[1, 2, []]])
  })

  it('discards the rest of the batch that is being taken, and reports what was taken before', () => {
    const harness = new InboxHarness()
    const received: unknown[] = []
    harness.subscribe(({ msg }) => {
      received.push(msg)
      if (msg !== 2) return
      harness.discardNonMembers(3)
      expect(harness.settled).toEqual([[1, 2, []]])
    })
    harness.deliver(harness.batch(1, [1, 2, 3, 4]))
    expect(received).toEqual([1, 2])
    expect(harness.settled).toEqual([[1, 2, []]])
    harness.deliver(harness.batch(3, [9]))
    expect(received).toEqual([1, 2, 9])
  })

  it('discards what is pending of a removed sender, and of no other', () => {
    const harness = new InboxHarness()
    const received: unknown[] = []
    harness.subscribe(({ msg }) => received.push(msg))
    const resume = harness.inbox.pause()
    harness.deliver(harness.batch(1, [1]))
    harness.deliver(harness.batch(3, [3]))
    harness.discardNonMembers(3)
    resume()
    expect(received).toEqual([3])
    expect(harness.settled).toEqual([[3, 1, []]])
  })

  it('discards a sender whose batch comes after the present one in the same frame', () => {
    const harness = new InboxHarness()
    const received: unknown[] = []
    harness.subscribe(({ msg }) => {
      received.push(msg)
      if (msg === 1) harness.discardNonMembers(1)
    })
    harness.deliver(harness.batch(1, [1]), harness.batch(3, [3]), harness.batch(1, [2]))
    expect(received).toEqual([1, 2])
    expect(harness.settled).toEqual([
      [1, 1, []],
      [1, 1, []],
    ])
  })

  it('counts the envelopes that it takes by sender, without rejected ones', () => {
    const harness = new InboxHarness()
    harness.deliver(harness.batch(1, [1, 255, 2]), harness.batch(3, [3]))
    expect([1, 3].map((pid) => harness.counters.of(pid).received)).toEqual([2, 1])
  })
})

describe('a rate of bytes', () => {
  it('is used up by large messages first, and the other senders have their own', () => {
    const harness = new InboxHarness(bytes, { maxBytesPerSecond: 10 })
    const received: string[] = []
    harness.subscribe(({ pid, msg }) => received.push(`${pid}:${msg}`))
    harness.deliver(harness.batch(1, [-8, -4, 1, 2]), harness.batch(2, [3]))
    harness.runTasks()
    expect(received).toEqual(['1:8 bytes', '1:4 bytes', '2:3'])
    harness.runTimers(199)
    expect(received).toHaveLength(3)
    harness.runTimers(301)
    expect(received.slice(3)).toEqual(['1:1', '1:2'])
  })
})

describe('a rate of bytes between nodes', () => {
  let world: World
  afterEach(() => world.end())

  it.each([
    ['binaries in parts of their own', () => transferred(new Uint8Array(100_000))],
    ['headers', () => ({ msg: 1, headers: { h: 'x'.repeat(8_000) } })],
  ])('counts %s', (_name, contents) => {
    world = new World()
    const [one, two] = world.cluster(2, { maxBytesPerSecond: 8_000 }) as [ClusterNode, ClusterNode]
    let received = 0
    two.inbox.subscribe(() => received++)
    for (let count = 0; count < 10; count++) one.outbox.next({ pid: 2, ...contents() })
    world.run(900)
    expect([1, 2]).toContain(received)
  })

  function transferred(data: Uint8Array<ArrayBuffer>) {
    return { msg: { data }, transfer: [data.buffer] }
  }
})

describe('an inbox whose subscriber takes time', () => {
  /** Collects messages as text `pid:msg`; each takes as long as `msOf` says. */
  function slowHarness(msOf: (pid: number) => number) {
    const harness = new InboxHarness()
    const received: string[] = []
    harness.subscribe(({ pid, msg }) => {
      received.push(`${pid}:${msg}`)
      harness.nowMs += msOf(pid)
    })
    /** What one iteration of the event loop adds. */
    const nextTurn = (): string[] => {
      received.length = 0
      harness.runTasks()
      return [...received]
    }
    return { harness, received, nextTurn }
  }
  const slowIsOne = (pid: number): number => (pid === 1 ? 50 : 0)

  it('takes the messages of other senders between two slow ones', () => {
    const { harness, received, nextTurn } = slowHarness(slowIsOne)
    harness.deliver(harness.batch(2, [0]))
    const slow = harness.batch(1, [1, 2, 3])
    harness.deliver(slow)
    for (const part of slow.entries.parts) part.fill(0)
    harness.deliver(harness.batch(2, [4, 5]))
    expect(received).toEqual(['2:0', '1:1', '2:4', '2:5'])
    expect(nextTurn()).toEqual(['1:2'])
    harness.deliver(harness.batch(2, [6]), harness.batch(1, [7]))
    expect(received).toEqual(['1:2', '2:6'])
    expect([nextTurn(), nextTurn(), nextTurn()]).toEqual([['1:3'], ['1:7'], []])
    expect(harness.settled.filter(([pid]) => pid === 1)).toHaveLength(4)
  })

  it('queues the next frame of a slow sender, so that frames behind it are read first', () => {
    const { harness, received, nextTurn } = slowHarness(slowIsOne)
    harness.deliver(harness.batch(2, [0]))
    for (const msg of [1, 2, 3]) {
      harness.deliver(harness.batch(1, [msg]))
      harness.deliver(harness.batch(2, [msg]))
    }
    expect(received).toEqual(['2:0', '1:1', '2:1', '2:2', '2:3'])
    expect([nextTurn(), nextTurn()]).toEqual([['1:2'], ['1:3']])
  })

  it('takes more in a turn that has waited for a slow event loop', () => {
    const { harness, nextTurn } = slowHarness(() => 5)
    harness.deliver(harness.batch(1, Array.from({ length: 100 }, () => 0)))
    expect(nextTurn()).toHaveLength(1)
    harness.nowMs += 350
    expect(nextTurn()).toHaveLength(7)
  })

  it('gives two slow senders the same time, not the same number of messages', () => {
    const { harness, nextTurn } = slowHarness((pid) => (pid === 1 ? 50 : pid === 2 ? 10 : 0))
    const many = Array.from({ length: 100 }, (_, index) => index)
    harness.deliver(harness.batch(2, many), harness.batch(1, many))
    const taken = Array.from({ length: 60 }, nextTurn).flat()
    const [ones, twos] = [1, 2].map((pid) => taken.filter((one) => one.startsWith(`${pid}:`)))
    expect([ones?.length, twos?.length]).toEqual([10, 50])
  })

  it('lets the others use as much time before the next slow message, if they need it', () => {
    const { harness, received, nextTurn } = slowHarness((pid) => (pid === 1 ? 50 : 4))
    harness.deliver(harness.batch(2, [0]))
    harness.deliver(harness.batch(1, [1, 2]))
    for (let busy = 0; busy < 13; busy++) {
      harness.deliver(harness.batch(2, [3]))
      received.length = 0
      expect(nextTurn()).toEqual([])
    }
    harness.deliver(harness.batch(2, [3]))
    expect(nextTurn()).toEqual(['1:2'])
  })

  it('ends a task after 5 ms of fast messages, and goes on in the next', () => {
    const { harness, received, nextTurn } = slowHarness(() => 0.5)
    harness.deliver(harness.batch(1, Array(20).fill(1)))
    expect(received.length).toBeGreaterThanOrEqual(10)
    expect(received.length).toBeLessThan(20)
    expect(received.length + nextTurn().length).toBe(20)
  })

  it('serves a slow sender at once while no other sends', () => {
    const { harness, received } = slowHarness(slowIsOne)
    harness.deliver(harness.batch(1, [1]))
    harness.nowMs += 1_000
    for (const msg of [2, 3]) harness.deliver(harness.batch(1, [msg]))
    expect(received).toEqual(['1:1', '1:2', '1:3'])
  })

  it('takes nothing while it is paused, but replies', () => {
    const { harness, received, nextTurn } = slowHarness(slowIsOne)
    harness.deliver(harness.batch(2, [0]))
    harness.deliver(harness.batch(1, [1, 2]))
    const resume = harness.inbox.pause()
    const replies: unknown[] = []
    const reply = ({ msg }: Envelope): void => void replies.push(msg)
    harness.inbox.consumeReplies(1, consumerOf(reply))
    harness.deliver(harness.batchOf(1, [entryWith([3], 1, 7)]))
    expect(replies).toEqual([3])
    expect(nextTurn()).toEqual([])
    resume()
    expect([...received, ...nextTurn(), ...nextTurn()]).toEqual(['1:2'])
    expect(harness.settled.map(([pid, count]) => [pid, count])).toEqual([[2, 1], [1, 1], [1, 1]]) // prettier-ignore
  })
})
