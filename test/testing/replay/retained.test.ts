/** Recordings of a node that publishes on a retained topic. Its stamps come from the real clock. */
import { merge, tap } from 'rxjs'
import { beforeAll, expect, it, vi } from 'vitest'
import { z } from 'zod'
import * as rx from '../../../src/index.ts'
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

let recording: rx.Recording
beforeAll(async () => {
  const transport = rx.memoryTransport({ microtask: queueMicrotask })
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://recorded-retained-${pid}` }))
  const open = (pid: number) => rx.openNode({ peers, recordEvents: 999 }, pid, { transport })
  const one = open(1)
  pricing()(one).subscribe()
  // It is too late for the opening price, and so fetches it.
  const two = open(2)
  const prices: number[] = []
  rx.listen(two, Prices).subscribe(({ msg }) => prices.push(msg))
  await vi.waitFor(() => expect(prices).toEqual([0]))
  for (const order of [1, 2, 3]) {
    rx.publishOne(two, Orders, 'new', order)
    await vi.waitFor(() => expect(prices.at(-1)).toBe(order * 2))
  }
  await one.close()
  await two.close()
  recording = rx.parseRecording(rx.renderRecording(one.recording()!))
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
