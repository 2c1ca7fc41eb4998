/** Which calls `CallGate` holds while it is paused. */
import { NEVER } from 'rxjs'
import { expect, it, vi } from 'vitest'
import { CallGate } from '../../../../../src/services/flow/streams/serving/call-gate.ts'

function pausedAt(nowMs: number) {
  const mesh = { environment: { monotonicMs: () => nowMs }, noticeStall: () => {} }
  const directory = { answers: NEVER, isInDoubt: () => false }
  const release = vi.fn()
  const gate = new CallGate(mesh as never, directory as never, new Set(['fetch']), release)
  const holds = ({ arrivedMs = nowMs, name = 'orders', offer = true, isToPid = false }) => {
    const service = { id: { wire: name }, offer }
    return gate.holds({ association: {}, service, id: 1, arrivedMs, isToPid } as never, nowMs)
  }
  return { holds, release, pause: gate.pause.subscribe() }
}

it('CallGate.pause holds the calls that arrive after it began, and releases them at its end', () => {
  const { holds, release, pause } = pausedAt(100)
  expect([99, 100].map((arrivedMs) => holds({ arrivedMs }))).toEqual([false, true])
  expect(release).not.toHaveBeenCalled()
  pause.unsubscribe()
  expect(release).toHaveBeenCalledOnce()
  expect(holds({})).toBe(false)
})

it.each([
  ['of a service that a catch-up needs', { name: 'fetch' }],
  ['of a service that is not offered', { offer: false }],
  ["to this node's pid", { isToPid: true }],
])('CallGate.pause does not hold a call %s', (_, call) => {
  expect(pausedAt(100).holds(call)).toBe(false)
})
