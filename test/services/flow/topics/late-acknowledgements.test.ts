/** Light traffic of topics is acknowledged late, and nothing that waits for an acknowledgement is. */
import { of } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { SendWindow } from '../../../../src/services/flow/association/send-window.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import { AnyNews, Work } from '../cluster.ts'
import { setUp } from '../working-nodes.ts'

/** Returns two nodes that listen. */
function setUpTopic(limits = {}) {
  const { one, two, run } = setUp(false, limits)
  const { mesh } = flowOf('test', one)
  const publish = (bytes = 100, node = one) => rx.publishOne(node, AnyNews, 'a', 'x'.repeat(bytes))
  for (const node of [one, two]) rx.listen(node, AnyNews).subscribe()
  rx.handle(two, Work, ({ msg }) => of(msg), { offer: true }).subscribe()
  for (const node of [one, two]) publish(1, node)
  run(1_000)
  /** Returns the time until the first node has no packet in flight. */
  function acknowledgedMs(): number {
    let ms = 0
    for (run(0); mesh.listen().inFlight(2) > 0; ms++) run(1)
    return ms
  }
  return { one, two, run, publish, acknowledgedMs, window: mesh.peers.get(2)!.association!.window }
}

it('a small message waits for one in the other direction, or for 25 ms', () => {
  const { two, run, publish, acknowledgedMs } = setUpTopic()
  publish()
  expect(acknowledgedMs()).toBe(25)
  publish()
  run(10)
  publish(100, two)
  expect(acknowledgedMs()).toBe(0)
})

it.each<[string, (parts: ReturnType<typeof setUpTopic>) => unknown]>([
  ['a large message', ({ publish }) => publish(40_000)],
  ['a call', ({ one }) => rx.request(one, rx.oneOf(), Work, 1).subscribe()],
  ['a question for a receipt', ({ one }) => rx.whenPublished(one, AnyNews).subscribe()],
  ['a close', ({ one }) => void one.close()],
])('%s behind a small message is acknowledged within 5 ms', (_, act) => {
  const parts = setUpTopic()
  parts.publish()
  parts.run(1)
  act(parts)
  expect(parts.acknowledgedMs()).toBeLessThanOrEqual(5)
})

it('small messages are acknowledged within 5 ms before they fill a window', () => {
  const { run, publish, acknowledgedMs } = setUpTopic()
  for (let count = 0; count < 9; count++) {
    publish(4_000)
    run(0)
  }
  expect(acknowledgedMs()).toBe(5)
})

it('a late acknowledgement does not count as a longer round trip', () => {
  const { publish, acknowledgedMs, window } = setUpTopic()
  for (let count = 0; count < 20; count++) {
    publish()
    acknowledgedMs()
  }
  expect(window.roundTripMs).toBeLessThanOrEqual(5)
})

it('with a small `windowBytes`, a message waits 5 ms', () => {
  const { publish, acknowledgedMs } = setUpTopic({ windowBytes: 32_768 })
  publish()
  expect(acknowledgedMs()).toBe(5)
})

it('a longer route raises the round trip, although its acknowledgements are late', () => {
  let nowMs = 0
  const window = new SendWindow({ monotonicMs: () => nowMs })
  for (const delayMs of [5, ...Array<number>(30).fill(225)]) {
    window.add(1, 100, true)
    nowMs += delayMs
    window.settled(0)
  }
  expect(window.roundTripMs).toBe(200)
})
