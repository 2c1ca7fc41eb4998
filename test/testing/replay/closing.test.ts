/** Recordings that include the close of node 1. The replayed node stays open. */
import { type Observable, from, map, merge, noop, tap, timer } from 'rxjs'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import * as rx from '../../../src/index.ts'
import { MESSAGE } from '../../../src/services/flow/association/packet.ts'
import { FetchRounds } from '../../../src/services/flow/retained/fetching/fetch-rounds.ts'
import { ServedStream } from '../../../src/services/flow/streams/serving/served-stream.ts'
import { PacketReader } from '../../../src/testing/replay/flow-content.ts'
import { type World, replayRecording, simulate } from '../../../src/testing.ts'

const Orders = rx.defineTopic({ name: 'orders', value: z.number() })
const Echoes = rx.defineTopic({ name: 'echoes', value: z.number() })
const Prices = rx.defineTopic({ name: 'prices', value: z.number(), retain: 1 })
const Ask = rx.defineRequest({ name: 'ask', request: z.number(), reply: z.number() })
const Rows = rx.defineStream({ name: 'rows', request: z.number(), value: z.number() })
const SAME = { same: true, reasons: [] }

type Protocol = (node: rx.Mailbox) => Observable<unknown>
type Answers = (input: number) => number[]

/** Runs `protocol` at node 1 and then `script`, closes that node, and returns its recording. */
function record(protocol: Protocol, script: (world: World) => void) {
  const options = { peers: 2, strict: false, limits: { recordEvents: 9_999 } }
  return simulate(options, (world) => {
    const one = world.node(1)
    world.as(1, (node) => protocol(node).subscribe())
    world.as(2, (node) => merge(node.inbox, node.deadLetters, rx.listen(node, Echoes)).subscribe())
    world.run(500)
    script(world)
    world.as(1, () => void one.close())
    world.run(1_000)
    return one.recording()!
  })
}

/** Counts the messages of one type that the node has sent or received. */
function count(recording: rx.Recording, direction: 'sent' | 'received', type: number) {
  const packets = new PacketReader(recording)
  return recording.events
    .flatMap((event) => (event.type === direction ? packets.read(event) : []))
    .filter(({ fields }) => fields[0] === type).length
}

const onOrders = (node: rx.Mailbox, react: (order: number) => unknown) =>
  rx.listen(node, Orders).pipe(tap(({ msg }) => react(msg)))
const order = (node: rx.Mailbox) => rx.publishOne(node, Orders, 'new', 1)
const ask = (node: rx.Mailbox) => rx.request(node, rx.oneOf(), Ask, 1).subscribe({ error: noop })

/** Lets node 2 send twice. The second input is on its way when the script ends. */
const sendingTwice = (send: (node: rx.Mailbox) => unknown) => (world: World) => {
  world.as(2, send)
  world.run(50)
  world.as(2, send)
}

describe.each([
  {
    input: 'message',
    type: MESSAGE.publish,
    serving: (answers: Answers): Protocol => (node) =>
      onOrders(node, (input) => answers(input).map((echo) => rx.publishOne(node, Echoes, 'a', echo))),
    send: order,
  },
  {
    input: 'request',
    type: MESSAGE.open,
    serving: (answers: Answers): Protocol => (node) =>
      rx.handle(node, Ask, ({ msg }) => answers(msg).length, { offer: true }),
    send: ask,
  },
  {
    input: 'stream',
    type: MESSAGE.open,
    serving: (answers: Answers): Protocol => (node) => rx.serve(node, Rows, ({ msg }) => answers(msg)),
    send: (node: rx.Mailbox) => rx.observe(node, 1, Rows, 1).subscribe({ error: noop }),
  },
])('a $input that arrives during the close', ({ type, serving, send }) => {
  it('is no difference', () => {
    const answers = vi.fn((input: number) => [input])
    const recording = record(serving(answers), sendingTwice(send))
    expect([count(recording, 'received', type), answers.mock.calls.length]).toEqual([2, 1])
    expect(replayRecording(recording, serving(answers))).toMatchObject(SAME)
  })

  it('does not hide a further answer to the last input before the close', () => {
    const recording = record(serving((input) => [input]), sendingTwice(send))
    expect(replayRecording(recording, serving((input) => [input, 0])).sends.added).toHaveLength(1)
  })
})

it('ignores a plain send that a message causes after the close', () => {
  const forwarding: Protocol = (node) => onOrders(node, (msg) => node.outbox.next({ pid: 2, msg }))
  const recording = record(forwarding, sendingTwice(order))
  expect(count(recording, 'received', MESSAGE.publish)).toBe(2)
  expect(replayRecording(recording, forwarding)).toMatchObject(SAME)
})

describe('a call that finishes during the close', () => {
  const slowly = (reply: (node: rx.Mailbox) => number, ms = 100): Protocol => (node) =>
    rx.handle(node, Ask, () => timer(ms).pipe(map(() => reply(node))), { offer: true, failed: noop })
  const replying = slowly(() => 0)

  it('is no difference, and neither is a call that is refused meanwhile', () => {
    const quickly: Protocol = (node) =>
      rx.handle(node, Ask, ({ msgId }) => timer(msgId === 1 ? 100 : 0), { offer: true })
    const recording = record(quickly, sendingTwice(ask))
    expect(count(recording, 'sent', MESSAGE.refuse)).toBe(1)
    expect(replayRecording(recording, quickly)).toMatchObject(SAME)
  })

  it('shows a reply in place of its error', () => {
    const failing = slowly(() => {
      throw new Error('no')
    })
    const recording = record(failing, sendingTwice(ask))
    expect([failing, replying].map((one) => replayRecording(recording, one).same)).toEqual([true, false])
  })

  it.each([100, 101])('shows what it publishes in addition, if it takes %i ms', (ms) => {
    const publishing = slowly((node) => (rx.publishOne(node, Echoes, 'a', 0), 0), ms)
    const recording = record(replying, sendingTwice(ask))
    expect([replying, publishing].map((one) => replayRecording(recording, one).same)).toEqual([true, false])
  })
})

describe('a fetch of retained messages', () => {
  afterEach(() => void vi.restoreAllMocks())
  const pricing: Protocol = (node) => onOrders(node, (msg) => rx.publishOne(node, Prices, 'latest', msg))

  function listening(world: World) {
    world.as(2, (node) => rx.listen(node, Prices).subscribe())
    world.run(500)
  }

  /** Makes node 1 publish its first price, after which each node fetches from the other. */
  function ordering(world: World) {
    listening(world)
    world.as(2, order)
    world.run(50)
  }

  it('is no difference if the close has cancelled it', () => {
    // Start no fetch, as if the thread were too busy for it.
    const schedule = vi.spyOn(FetchRounds.prototype, 'schedule').mockImplementation(noop)
    const recording = record(pricing, ordering)
    schedule.mockRestore()
    expect(count(recording, 'sent', MESSAGE.open)).toBe(0)
    expect(replayRecording(recording, pricing)).toMatchObject(SAME)
  })

  it('is no difference if the close has cut its answer short', () => {
    const start = vi.spyOn(ServedStream.prototype, 'start').mockImplementation(noop)
    const recording = record(pricing, ordering)
    start.mockRestore()
    expect([count(recording, 'received', MESSAGE.open), count(recording, 'sent', MESSAGE.end)]).toEqual([1, 0])
    expect(replayRecording(recording, pricing)).toMatchObject(SAME)
  })

  it('is a difference if it was complete, and now has more values', () => {
    const opening = (subjects: string[]): Protocol => (node) =>
      merge(rx.listen(node, Prices), from(subjects).pipe(tap((subject) => rx.publishOne(node, Prices, subject, 0))))
    const recording = record(opening(['a']), listening)
    const protocols = [opening(['a']), opening(['a', 'b'])]
    expect(protocols.map((one) => replayRecording(recording, one).same)).toEqual([true, false])
  })

  it('is a difference if the recorded node had over a second to start it', () => {
    const schedule = vi.spyOn(FetchRounds.prototype, 'schedule').mockImplementation(noop)
    const recording = record(pricing, (world) => {
      ordering(world)
      world.run(1_000)
    })
    schedule.mockRestore()
    expect(replayRecording(recording, pricing).sends.added).toHaveLength(1)
  })

  it('is a difference if it would get the answer to a recorded one', () => {
    const fetching: Protocol = (node) => merge(pricing(node), rx.listen(node, Prices, 'other'))
    const recording = record(pricing, ordering)
    expect([pricing, fetching].map((one) => replayRecording(recording, one).same)).toEqual([true, false])
  })
})
