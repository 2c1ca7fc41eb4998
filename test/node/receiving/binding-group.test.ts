import { expect, it, vi } from 'vitest'
import { BindingGroup, prefixOf } from '../../../src/node/receiving/binding-group.ts'

const FURTHER = 'tls://[::1]:7200'

function groupOfTwo() {
  const binding = () => ({ send: vi.fn(), throttle: vi.fn(), disconnect: vi.fn(), close: vi.fn() })
  const [first, further] = [binding(), binding()]
  const group = new BindingGroup('tls://127.0.0.1:7200', first)
  group.bindings.set(FURTHER, further)
  return { group, first, further }
}

it('shuts a removed peer out at every address', () => {
  const { group, first, further } = groupOfTwo()
  group.disconnect(7)
  expect([first.disconnect.mock.calls, further.disconnect.mock.calls]).toEqual([[[7]], [[7]]])
})

it('throttles a connection at its own binding, although another has the same id', () => {
  const { group, first, further } = groupOfTwo()
  const frame = [new Uint8Array(1)]
  group.throttle(`${prefixOf(FURTHER)}1`, frame)
  expect([first.throttle.mock.calls, further.throttle.mock.calls]).toEqual([[], [['1', frame]]])
})
