/** Recordings that include the node's close. The replayed node stays open. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { type Observable, firstValueFrom, from, map, merge, noop, tap } from 'rxjs'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import * as rx from '../../../src/index.ts'
import { MESSAGE } from '../../../src/services/flow/association/packet.ts'
import { FetchRounds } from '../../../src/services/flow/retained/fetching/fetch-rounds.ts'
import { ServedStream } from '../../../src/services/flow/streams/serving/served-stream.ts'
import { PacketReader } from '../../../src/testing/replay/flow-content.ts'
import { replayRecording } from '../../../src/testing.ts'

const Orders = rx.defineTopic({ name: 'orders', value: z.number() })
const Echoes = rx.defineTopic({ name: 'echoes', value: z.number() })
const Prices = rx.defineTopic({ name: 'prices', value: z.number(), retain: 1 })
const Ask = rx.defineRequest({ name: 'ask', request: z.number(), reply: z.number() })
const Rows = rx.defineStream({ name: 'rows', request: z.number(), value: z.number() })

type Answers = (input: number) => number[]

const transport = rx.memoryTransport({ microtask: queueMicrotask })
let clusters = 0

function openPair() {
  clusters++
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://closing-${clusters}-${pid}` }))
  const one = rx.openNode({ peers, recordEvents: 9_999 }, 1, { transport })
  const two = rx.openNode({ peers, closeTimeoutMs: 1 }, 2, { transport })
  two.deadLetters.subscribe()
  return [one, two] as const
}

async function until(isDone: () => boolean) {
  while (!isDone()) await nextTurn()
}

/** Returns the types of the messages that a node has sent or received so far. */
function typesIn(node: rx.ClusterNode, direction: 'sent' | 'received') {
  const recording = node.recording()!
  const packets = new PacketReader(recording)
  return recording.events
    .flatMap((event) => (event.type === direction ? packets.read(event) : []))
    .map(({ fields }) => fields[0])
}

const onOrders = (node: rx.Mailbox, react: (order: number) => unknown) =>
  rx.listen(node, Orders).pipe(tap(({ msg }) => react(msg)))

describe.each([
  {
    input: 'message',
    type: MESSAGE.publish,
    serving: (answers: Answers) => (node: rx.Mailbox): Observable<unknown> =>
      onOrders(node, (order) => answers(order).map((echo) => rx.publishOne(node, Echoes, 'a', echo))),
    send: (node: rx.ClusterNode, input: number) => rx.publishOne(node, Orders, 'a', input),
  },
  {
    input: 'request',
    type: MESSAGE.open,
    serving: (answers: Answers) => (node: rx.Mailbox): Observable<unknown> =>
      rx.handle(node, Ask, ({ msg }) => answers(msg).length, { offer: true }),
    send: (node: rx.ClusterNode, input: number) =>
      rx.request(node, rx.oneOf(), Ask, input).subscribe({ error: noop }),
  },
  {
    input: 'stream',
    type: MESSAGE.open,
    serving: (answers: Answers) => (node: rx.Mailbox): Observable<unknown> =>
      rx.serve(node, Rows, ({ msg }) => answers(msg)),
    send: (node: rx.ClusterNode, input: number) =>
      rx.observe(node, 1, Rows, input).subscribe({ error: noop }),
  },
])('a $input that arrives during the close', ({ type, serving, send }) => {
  async function record() {
    const [one, two] = openPair()
    const handled: number[] = []
    const protocol = serving((input) => (handled.push(input), [input]))
    protocol(one).subscribe()
    rx.listen(two, Echoes).subscribe()
    send(two, 1)
    const isAnswer = (sent: unknown) => sent === MESSAGE.publish || sent === MESSAGE.end
    await until(() => typesIn(one, 'sent').some(isAnswer))
    const closed = one.close()
    send(two, 2)
    await closed
    await two.close()
    expect(typesIn(one, 'received').filter((received) => received === type)).toHaveLength(2)
    expect(handled).toEqual([1])
    return one.recording()!
  }

  it('is no difference', async () => {
    const replay = replayRecording(
      await record(),
      serving((input) => [input]),
    )
    expect(replay).toMatchObject({ same: true, reasons: [] })
  })

  it('does not hide a further answer to the last input before the close', async () => {
    const replay = replayRecording(
      await record(),
      serving((input) => [input, 0]),
    )
    expect(replay.sends.added).toHaveLength(1)
  })
})

it('ignores a plain send that a message causes after the close', async () => {
  const [one, two] = openPair()
  const forwarding = (node: rx.Mailbox) =>
    onOrders(node, (order) => node.outbox.next({ pid: 2, msg: order }))
  forwarding(one).subscribe()
  rx.publishOne(two, Orders, 'a', 1)
  await firstValueFrom(two.inbox)
  const closed = one.close()
  rx.publishOne(two, Orders, 'a', 2)
  await closed
  await two.close()
  expect(typesIn(one, 'received').filter((type) => type === MESSAGE.publish)).toHaveLength(2)
  expect(replayRecording(one.recording()!, forwarding)).toMatchObject({ same: true, reasons: [] })
})

describe('a call that finishes during the close', () => {
  /** Replies when an order arrives. */
  const waiting = (publishes: boolean) => (node: rx.Mailbox) =>
    rx.handle(node, Ask, () => onOrders(node, () => publishes && rx.publishOne(node, Echoes, 'a', 0)).pipe(map(({ msg }) => msg)), { offer: true })

  /** Records that call, and a second one that the closing node refuses. */
  async function record() {
    const [one, two] = openPair()
    waiting(false)(one).subscribe()
    rx.listen(two, Echoes).subscribe()
    const reply = firstValueFrom(rx.request(two, rx.oneOf(), Ask, 1))
    await until(() => one.stats().flow?.streamsServed === 1)
    const closed = one.close()
    rx.request(two, rx.oneOf(), Ask, 2).subscribe({ error: noop })
    await until(() => typesIn(one, 'sent').includes(MESSAGE.refuse))
    rx.publishOne(two, Orders, 'a', 7)
    await reply
    await closed
    await two.close()
    return one.recording()!
  }

  it('is no difference, and neither is a call that is refused meanwhile', async () => {
    expect(replayRecording(await record(), waiting(false))).toMatchObject({ same: true, reasons: [] })
  })

  it('shows what it publishes in addition', async () => {
    expect(replayRecording(await record(), waiting(true)).sends.added).toHaveLength(1)
  })
})

describe('a fetch of retained messages', () => {
  afterEach(() => void vi.restoreAllMocks())
  const pricing = (node: rx.Mailbox) =>
    onOrders(node, (order) => rx.publishOne(node, Prices, 'latest', order))

  async function openListening() {
    const [one, two] = openPair()
    pricing(one).subscribe()
    await new Promise<void>((ready) => rx.listen(two, Prices, '>', { ready }).subscribe())
    return [one, two] as const
  }

  it('is no difference if the close has cancelled it', async () => {
    const [one, two] = await openListening()
    // Delay all fetches, as a busy thread does.
    const schedule = vi.spyOn(FetchRounds.prototype, 'schedule').mockImplementation(noop)
    rx.publishOne(two, Orders, 'new', 1)
    await until(() => typesIn(one, 'received').includes(MESSAGE.confirm))
    await one.close()
    await two.close()
    schedule.mockRestore()
    expect(typesIn(one, 'sent')).not.toContain(MESSAGE.open)
    expect(replayRecording(one.recording()!, pricing)).toMatchObject({ same: true, reasons: [] })
  })

  it('is no difference if the close has cut its answer short', async () => {
    const [one, two] = await openListening()
    // Never send an answer, as if the thread were too busy for it.
    const serve = vi.spyOn(ServedStream.prototype, 'start').mockImplementation(noop)
    rx.publishOne(two, Orders, 'new', 1)
    await until(() => typesIn(one, 'received').includes(MESSAGE.open))
    await one.close()
    await two.close()
    serve.mockRestore()
    expect(typesIn(one, 'sent')).not.toContain(MESSAGE.end)
    expect(replayRecording(one.recording()!, pricing)).toMatchObject({ same: true, reasons: [] })
  })

  it('is a difference if it was complete, and now has more values', async () => {
    const opening = (subjects: string[]) => (node: rx.Mailbox) =>
      merge(
        rx.listen(node, Prices),
        from(subjects).pipe(tap((subject) => rx.publishOne(node, Prices, subject, 0))),
      )
    const [one, two] = openPair()
    opening(['a'])(one).subscribe()
    await firstValueFrom(rx.listen(two, Prices))
    await until(() => typesIn(one, 'sent').includes(MESSAGE.end))
    await one.close()
    await two.close()
    expect(replayRecording(one.recording()!, opening(['a'])).same).toBe(true)
    expect(replayRecording(one.recording()!, opening(['a', 'b'])).same).toBe(false)
  })

  it('is a difference if it would get the answer to a recorded one', async () => {
    const [one, two] = await openListening()
    rx.publishOne(two, Orders, 'new', 1)
    await until(() => typesIn(one, 'received').includes(MESSAGE.end))
    await one.close()
    await two.close()
    const listening = (node: rx.Mailbox) => merge(pricing(node), rx.listen(node, Prices, 'other'))
    expect(replayRecording(one.recording()!, pricing).same).toBe(true)
    expect(replayRecording(one.recording()!, listening).same).toBe(false)
  })
})
