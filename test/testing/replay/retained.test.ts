/** Recordings of a node that publishes on a retained topic. Its stamps come from the real clock. */
import { lastValueFrom, merge, tap } from 'rxjs'
import { beforeAll, expect, it, vi } from 'vitest'
import { z } from 'zod'
import * as rx from '../../../src/index.ts'
import { MESSAGE } from '../../../src/services/flow/association/packet.ts'
import { PacketReader } from '../../../src/testing/replay/flow-content.ts'
import { replayRecording } from '../../../src/testing.ts'

const Orders = rx.defineTopic({ name: 'orders', value: z.number() })
const Prices = rx.defineTopic({ name: 'prices', value: z.number(), retain: 3 })

const pricing =
  ({ subject = 'latest', opening = 0, factor = 2 } = {}) =>
  (node: rx.Mailbox) => {
    rx.publishOne(node, Prices, 'opening', opening)
    const price = (order: number) => rx.publishOne(node, Prices, subject, order * factor)
    return merge(
      rx.listen(node, Prices),
      rx.listen(node, Orders).pipe(tap(({ msg }) => price(msg))),
    )
  }

const transport = rx.memoryTransport({ microtask: queueMicrotask })

function open(pid: number, name: string) {
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://recorded-${name}-${pid}` }))
  return rx.openNode({ peers, recordEvents: 999 }, pid, { transport })
}

/** Closes both nodes, and returns the saved recording of the first. */
async function recordingOf(one: rx.ClusterNode, two: rx.ClusterNode) {
  await one.close()
  await two.close()
  return rx.parseRecording(rx.renderRecording(one.recording()!))
}

/** Counts the answers that a node has ended. */
function fetchesIn(recording: rx.Recording) {
  const packets = new PacketReader(recording)
  return recording.events
    .flatMap((event) => (event.type === 'sent' ? packets.read(event) : []))
    .filter(({ fields }) => fields[0] === MESSAGE.end).length
}

let recording: rx.Recording
beforeAll(async () => {
  const one = open(1, 'late')
  pricing()(one).subscribe()
  // It is too late for the opening price, and so fetches it.
  const two = open(2, 'late')
  const prices: number[] = []
  rx.listen(two, Prices).subscribe(({ msg }) => prices.push(msg))
  await vi.waitFor(() => expect(prices).toEqual([0]))
  for (const order of [1, 2, 3]) {
    rx.publishOne(two, Orders, 'new', order)
    await vi.waitFor(() => expect(prices.at(-1)).toBe(order * 2))
  }
  recording = await recordingOf(one, two)
})

it('replays an unchanged publisher as the same', () => {
  expect(replayRecording(recording, pricing())).toMatchObject({ same: true, reasons: [] })
})

it.each([
  ['subject', { subject: 'other' }],
  ['live value', { factor: 3 }],
  ['fetched value', { opening: 1 }],
])('finds another %s', (_, change) => {
  expect(replayRecording(recording, pricing(change)).same).toBe(false)
})

it('replays a publisher as the same if a listener fetches what it has already heard', async () => {
  const protocol = (node: rx.Mailbox) =>
    rx.listen(node, Orders).pipe(tap(({ msg }) => rx.publishOne(node, Prices, 'latest', msg)))
  const [one, two] = [open(1, 'heard'), open(2, 'heard')]
  protocol(one).subscribe()
  const prices: number[] = []
  const isReady = vi.fn()
  rx.listen(two, Prices, '>', { ready: isReady }).subscribe(({ msg }) => prices.push(msg))
  await vi.waitFor(() => expect(isReady).toHaveBeenCalled())
  rx.publishOne(two, Orders, 'new', 1)
  await vi.waitFor(() => expect(prices).toEqual([1]))
  await vi.waitFor(() => expect(fetchesIn(one.recording()!)).toBeGreaterThan(0))
  expect(replayRecording(await recordingOf(one, two), protocol).same).toBe(true)
})

it('finds another value of a stream that looks like the head of a fetch', async () => {
  const Ids = rx.defineStream({ name: 'ids', request: z.null(), value: z.unknown() })
  const [one, two] = [open(1, 'ids'), open(2, 'ids')]
  const serving = (count: number) => (node: rx.Mailbox) =>
    rx.serve(node, Ids, () => [[one.pid, one.incarnation, count]])
  serving(7)(one).subscribe()
  await lastValueFrom(rx.observe(two, 1, Ids, null))
  const served = await recordingOf(one, two)
  expect([7, 8].map((count) => replayRecording(served, serving(count)).same)).toEqual([true, false])
})
