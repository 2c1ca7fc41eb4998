/** A replayed request gets the reply that it got in the recorded run, or `reasons` says why not. */
import * as rx from 'rxjs'
import { expect, it } from 'vitest'
import { type ClusterNode, type Recording, byType, replyWith, request } from '../../../src/index.ts'
import { replayRecording, simulate } from '../../../src/testing.ts'

interface Timing {
  readonly beatMs: number
  readonly waitMs?: number
  readonly count?: number
}

const backend = (node: ClusterNode) =>
  node.inbox.pipe(byType('double'), replyWith(node, ({ msg }) => 2 * (msg as never as { n: number }).n))

/** Sends beats, and asks for the double of 0, 1, 2, … every 20 ms. */
function gateway({ beatMs, waitMs = 100, count = 30 }: Timing) {
  return (node: ClusterNode) => {
    const double = (n: number) =>
      request(node, { pid: 2, msg: { type: 'double', n } }, { timeoutMs: 50 }).pipe(
        rx.map(({ msg }) => (msg === 2 * n ? 'right' : 'wrong')),
        rx.catchError(() => rx.of('failed')),
      )
    const beats = rx.timer(100, beatMs).pipe(rx.tap(() => node.outbox.next({ pid: 2, msg: 'beat' })), rx.ignoreElements())
    return rx.merge(beats, node.inbox.pipe(rx.ignoreElements()), rx.timer(waitMs, 20).pipe(rx.take(count), rx.mergeMap(double)))
  }
}

function replayed(real: Timing, virtual: Timing) {
  const protocol = (node: ClusterNode) => (node.pid === 1 ? gateway(real)(node) : backend(node))
  const recording = simulate({ peers: 2, protocol, limits: { recordEvents: 1_000 } }, (world) => {
    world.run(1_000)
    return world.node(1).recording() as Recording
  })
  const { trace, inbox, reasons } = replayRecording(recording, gateway(virtual))
  return { verdicts: trace.flatMap((event) => (event.type === 'output' ? [event.value] : [])), inbox, reasons }
}

it('follows the requests, when a timer is late and their ids have shifted', () => {
  expect(replayed({ beatMs: 33 }, { beatMs: 29 })).toEqual({
    verdicts: Array(30).fill('right'),
    inbox: { missing: [], added: [] },
    reasons: [],
  })
})

it.each([
  ['after its reply', 300, /^1 of the recorded replies may have missed their request/],
  ['so early that it times out', 100, /^1 of the recorded replies came after their request had ended/],
])('names a request that the replay sends %s', (_, waitMs, reason) => {
  const { verdicts, reasons } = replayed({ beatMs: 33, waitMs: 200, count: 1 }, { beatMs: 33, waitMs, count: 1 })
  expect([verdicts, reasons]).toEqual([['failed'], [expect.stringMatching(reason)]])
})

it('gives each of several equal requests its own reply', () => {
  const counter = (node: ClusterNode) => node.inbox.pipe(replyWith(node, (_, index) => index))
  const asker = (node: ClusterNode) => {
    const next = () => request(node, { pid: 2, msg: 'next' }).pipe(rx.map(({ msg }) => msg))
    return rx.timer(100).pipe(rx.mergeMap(() => rx.forkJoin([next(), next(), next()])))
  }
  const protocol = (node: ClusterNode) => (node.pid === 1 ? asker(node) : counter(node))
  const recording = simulate({ peers: 2, protocol, limits: { recordEvents: 1_000 } }, (world) => {
    world.run(1_000)
    return world.node(1).recording() as Recording
  })
  const { trace } = replayRecording(recording, asker)
  expect(trace.filter(({ type }) => type === 'output')).toMatchObject([{ value: [0, 1, 2] }])
})
