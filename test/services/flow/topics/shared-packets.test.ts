/** Topic messages that closely follow an unanswered request for a receipt wait to share a packet. */
import { of } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { Association } from '../../../../src/services/flow/association/association.ts'
import { MESSAGE, PacketWriter } from '../../../../src/services/flow/association/packet.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import { AnyNews, Work } from '../cluster.ts'
import { setUp } from '../working-nodes.ts'

/** Returns a publisher whose peer listens, and the number of packets that it has sent since. */
function setUpRelay() {
  const { one, two, run, spend } = setUp()
  const heard: unknown[] = []
  const results: boolean[] = []
  rx.listen(two, AnyNews).subscribe(({ msg }) => heard.push(msg))
  rx.handle(two, Work, ({ msg }) => of(msg), { offer: true }).subscribe()
  rx.publishOne(one, AnyNews, 'a', 'first')
  rx.request(one, rx.oneOf(), Work, 1).subscribe()
  run(1_000)
  heard.length = 0
  const { mesh } = flowOf('test', one)
  const { environment } = mesh
  const association = mesh.peers.get(2)!.association!
  const before = association.window.sent
  const relay = (value: unknown) => {
    rx.publishOne(one, AnyNews, 'a', value)
    // `await` subscribes in a microtask.
    environment.microtask(() => rx.whenPublished(one, AnyNews).subscribe((isTrue) => results.push(isTrue)))
  }
  /** Runs `work` at the end of this task. */
  const atEnd = (work: () => void, hops = 5): void => environment.microtask(hops === 0 ? work : () => atEnd(work, hops - 1))
  return { one, run, spend, relay, heard, results, environment, atEnd, packets: () => association.window.sent - before }
}

it('a lone message and its request for a receipt leave in one packet at the end of their task, also after earlier ones', () => {
  const { run, relay, packets, atEnd, results } = setUpRelay()
  const sent: number[] = []
  for (const value of [1, 2, 3]) {
    relay(value)
    atEnd(() => sent.push(packets()))
    run(0)
  }
  expect(sent).toEqual([1, 2, 3])
  expect(results).toEqual([true, true, true])
})

it('a later request for a receipt does not defer itself', () => {
  const { one, run, packets, atEnd } = setUpRelay()
  let sent = 0
  rx.publishOne(one, AnyNews, 'a', 1)
  run(1)
  rx.whenPublished(one, AnyNews).subscribe()
  atEnd(() => (sent = packets()))
  run(0)
  expect(sent).toBe(2)
})

it('a lone message leaves at once while an older receipt is outstanding', () => {
  const { run, spend, relay, packets, environment, atEnd } = setUpRelay()
  let sent = 0
  relay(1)
  environment.scheduler.schedule(() => {
    spend(20)
    relay(2)
    atEnd(() => (sent = packets()))
  })
  run(0)
  expect(sent).toBe(2)
})

it('the messages of one turn share a packet behind the first, and keep their order', () => {
  const { run, relay, packets, environment, heard, results } = setUpRelay()
  const values = [1, 2, 3, 4, 5, 6]
  for (const value of values) environment.scheduler.schedule(() => relay(value))
  run(0)
  expect(packets()).toBe(2)
  expect(heard).toEqual(values)
  expect(results).toEqual(values.map(() => true))
})

it('a call does not wait with them, and takes them along', () => {
  const { one, run, relay, packets, environment, atEnd } = setUpRelay()
  let sent = 0
  relay(1)
  environment.scheduler.schedule(() => {
    relay(2)
    rx.request(one, rx.oneOf(), Work, 1).subscribe()
    atEnd(() => (sent = packets()))
  })
  run(0)
  expect(sent).toBe(2)
})

it('further messages in every turn delay a packet for 5 ms, and a single one waits for one turn', () => {
  const [tasks, microtasks]: (() => void)[][] = [[], []]
  let nowMs = 0
  const sentMs: number[] = []
  const environment = {
    task: (work: () => void) => void tasks!.push(work),
    microtask: (work: () => void) => void microtasks!.push(work),
    monotonicMs: () => nowMs,
  }
  const carrier = { pid: 2, send: () => sentMs.push(nowMs) }
  const packet = new PacketWriter(flowOf('test', setUp().one).mesh.codec)
  const association = new Association(carrier as never, 0 as never, packet, environment as never)
  association.noteReceiptRequest()
  const writer = {
    isQueued: false,
    isUrgent: false,
    mayWait: true,
    position: 0,
    write: () => packet.message([MESSAGE.publish]),
    writeUpTo: () => true,
    written: () => {},
  }
  association.feed(writer)
  for (; nowMs < 12; nowMs++) {
    if (nowMs <= 7) association.feed(writer)
    for (const work of tasks!.splice(0)) work()
    while (microtasks!.length > 0) microtasks!.shift()!()
  }
  expect(sentMs).toEqual([5, 6, 7])
})

it('a receipt is acknowledged late, because nobody waits for that', () => {
  const { one, two, run } = setUp()
  rx.listen(two, AnyNews).subscribe()
  rx.publishOne(one, AnyNews, 'a', 1)
  run(1_000)
  rx.publishOne(one, AnyNews, 'a', 2)
  rx.whenPublished(one, AnyNews).subscribe()
  const inFlight = [24, 1].map((ms) => {
    run(ms)
    return flowOf('test', two).mesh.listen().inFlight(1)
  })
  expect(inFlight).toEqual([1, 0])
  for (let count = 0; count < 20; count++) {
    rx.publishOne(one, AnyNews, 'a', count)
    rx.whenPublished(one, AnyNews).subscribe()
    run(50)
  }
  expect(flowOf('test', two).mesh.peers.get(1)!.association!.window.roundTripMs).toBeLessThanOrEqual(5)
})
