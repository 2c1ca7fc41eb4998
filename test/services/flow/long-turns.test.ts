/** The send window tells the long turns of a busy process from a slow link. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  type Transport,
  handle,
  observe,
  oneOf,
  openNode,
  request,
  serve,
  synced,
} from '../../../src/index.ts'
import { zmqOnDemand } from '../../../src/node/transports/net/on-demand.ts'
import { SendWindow } from '../../../src/services/flow/association/send-window.ts'
import { TurnClock } from '../../../src/services/flow/association/turn-clock.ts'
import { Thread, openHosts, runThreads } from '../../support/busy-hosts.ts'
import { Anything, Work, upTo } from './cluster.ts'

const CHUNK = new Uint8Array(20_000)

/** Starts a download, with small calls beside it. */
function download(bytesPerSecond: number, readerMs: number, senderMs: number) {
  const [reader, sender] = [new Thread(1), new Thread(2)]
  const { nodes, link, run } = openHosts([reader, sender])
  const [to, from] = [nodes[0]!, nodes[1]!]
  link.bytesPerSecond = bytesPerSecond
  handle(from, Work, () => 1, { offer: true }).subscribe()
  serve(from, Anything, () => upTo(10_000).map(() => CHUNK)).subscribe()
  synced(to).subscribe()
  run(500)
  if (readerMs > 0) reader.keepBusy(readerMs)
  if (senderMs > 0) sender.keepBusy(senderMs)
  let seen = { bytes: 0, slowestCallMs: 0 }
  observe(to, 2, Anything, 0).subscribe(() => (seen.bytes += CHUNK.length))
  const call = () => {
    const startMs = reader.nowMs
    request(to, oneOf(), Work, 0, { scheduler: reader.environment.scheduler }).subscribe(() => {
      seen.slowestCallMs = Math.max(seen.slowestCallMs, reader.nowMs - startMs)
    })
    reader.after(370, call)
  }
  call()
  /** Returns what has happened during some time. */
  const measure = (ms: number) => {
    seen = { bytes: 0, slowestCallMs: 0 }
    run(ms)
    return seen
  }
  return { reader, sender, measure }
}

const BUSY_ENDS = [
  [100, 0],
  [0, 100],
  [100, 93],
  [300, 0],
  [0, 300],
]

describe.each(BUSY_ENDS)('with turns of %i ms at a reader and %i ms at its source', (...turns) => {
  const turnsMs = turns[0]! + turns[1]!

  it('a fast link carries over 400 kB in each turn', () => {
    const { measure } = download(10e6, turns[0]!, turns[1]!)
    measure(10 * turnsMs)
    expect(measure(4 * Math.max(...turns)).bytes / 4).toBeGreaterThan(400_000)
  })

  it('a call on a slow link waits for the turns, and for no further queue', () => {
    const { measure } = download(500_000, turns[0]!, turns[1]!)
    measure(1_000)
    const { slowestCallMs } = measure(8_000)
    expect(slowestCallMs).toBeGreaterThan(0)
    // One packet takes 160 ms to cross this link.
    expect(slowestCallMs).toBeLessThan(turnsMs + 170)
  })
})

it.each(['reader', 'sender'] as const)('one long turn of a %s slows no later call', (end) => {
  const transfer = download(500_000, 0, 0)
  transfer.measure(2_000)
  transfer[end].after(1, () => transfer[end].work(900))
  transfer.measure(1_100)
  expect(transfer.measure(4_000).slowestCallMs).toBeLessThan(170)
})

describe('a peer that claims endless turns', () => {
  /** Returns the bytes in flight after many round trips, of which the first `claims` have a claim. */
  function windowAfter(delayMs: number, claims: number) {
    let nowMs = 0
    const window = new SendWindow({ monotonicMs: () => nowMs })
    window.add(1, 10)
    window.settled(0)
    let bytes = 0
    for (const trip of upTo(40)) {
      for (bytes = 0; window.isOpen; bytes += 2 ** 17) window.add(1, 2 ** 17)
      nowMs += delayMs
      if (trip < claims) window.notePeerDelay(Number.MAX_SAFE_INTEGER)
      window.settled(0)
    }
    return bytes
  }

  it('gets no more than the largest window', () => expect(windowAfter(400, 40)).toBe(4 * 2 ** 20))
  it('is believed for up to a second', () => expect(windowAfter(2_500, 40)).toBe(2 ** 17))
  it('is not believed for good', () => expect(windowAfter(400, 10)).toBe(2 ** 17))
})

it.each([
  [false, 100],
  [true, 300],
])('on ZeroMQ with hardened: %s, a node with turns of 100 ms reports %i ms', (hardened, ms) => {
  const reports = vi.spyOn(SendWindow.prototype, 'notePeerDelay')
  onTestFinished(() => reports.mockRestore())
  const threads = [new Thread(1), new Thread(2)]
  const { nodes, run } = openHosts(threads, (config, pid, options) => {
    const { transport } = zmqOnDemand(options.transport as Transport, () =>
      Promise.reject(new Error()),
    )
    return openNode(config, pid, { ...options, hardened, transport } as never)
  })
  serve(nodes[1]!, Anything, () => upTo(100).map(() => CHUNK)).subscribe()
  threads[0]!.keepBusy(100)
  observe(nodes[0]!, 2, Anything, 0).subscribe()
  run(3_000)
  expect(new Set(reports.mock.calls.flat())).toEqual(new Set([ms]))
})

it('only a second long turn counts, and the measurement ends with the traffic', () => {
  const thread = new Thread()
  const clock = new TurnClock(thread.environment)
  const seen: number[] = []
  thread.keepBusy(() => (seen.push(clock.delayMs) === 3 ? 900 : 100))
  clock.watch()
  runThreads([thread], 1_700)
  expect(seen).toEqual([0, 0, 100, 100, 100, 100, 100, 0, 0])
})
