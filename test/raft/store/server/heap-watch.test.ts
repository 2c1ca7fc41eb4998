/** The estimate of a store's heap, and who hears of it. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { metricsText } from '../../../../src/index.ts'
import { HeapWatch } from '../../../../src/raft/store/server/heap-watch.ts'
import { storeMachine } from '../../../../src/raft/store/server/store-machine.ts'
import { saveStore } from '../../../../src/raft/store/state/store-snapshot.ts'
import { StoreRecord } from '../../../../src/raft/store/state/store-record.ts'
import { StoreState } from '../../../../src/raft/store/state/store-state.ts'
import { withGroup } from '../simulated-group.ts'

const VALUE = 'x'.repeat(1_000)

function heapWatch(limitBytes: number, warn: () => void): HeapWatch {
  const watch = new HeapWatch(limitBytes, warn)
  onTestFinished(() => watch.close())
  return watch
}

function stateOf(keys: number): StoreState {
  const state = new StoreState()
  for (let key = 1; key <= keys; key++) state.set(new StoreRecord(`${key}`, key, key, VALUE, key))
  return state
}

it('counts an entry once, however often it is written', () => {
  const state = stateOf(1)
  const { heapBytes } = state
  state.set(new StoreRecord('1', 2, 2, VALUE, 1))
  expect(state.heapBytes).toBe(heapBytes)
  state.apply({ type: 'delete-prefix', prefix: '' }, 1)
  expect(state.heapBytes).toBe(0)
})

it('counts leases, and two bytes for the characters of a key beyond Latin-1', () => {
  const heapOf = (key: string) => {
    const state = new StoreState()
    state.set(new StoreRecord(key, 1, 1, VALUE, 1))
    return state.heapBytes
  }
  expect(heapOf('orders/ж') - heapOf('orders/é')).toBe(8)
  const state = new StoreState()
  state.apply({ type: 'grant', ttlMs: 1_000 }, 1)
  expect(state.heapBytes).toBe(500)
})

it('counts a restore before it is committed', () => {
  const state = stateOf(1)
  state.stage(1, 2)
  state.staged?.put('2', VALUE)
  expect(state.heapBytes).toBe(stateOf(2).heapBytes)
})

it('warns before a snapshot is loaded whole, which may never happen', () => {
  const warn = vi.fn()
  const saved = stateOf(5_000)
  const machine = storeMachine({ next() {} }, undefined, heapWatch(saved.heapBytes, warn))
  const state = new StoreState()
  const counts: number[] = []
  warn.mockImplementation(() => counts.push(state.count))
  for (const part of saveStore(saved, 3)) machine.load?.(state, part)
  expect(counts).toEqual([expect.toSatisfy((count) => count < 2_500)])
})

it.each([
  [1, /^its entries take .* delete keys/],
  [100, /^its 100 leases and its entries take .* hold fewer locks and leases/],
])('names the leases only if they take most of the heap: %i', (leases, text) => {
  const warn = vi.fn()
  const state = stateOf(10)
  for (let index = 1; index <= leases; index++) state.apply({ type: 'grant', ttlMs: 1_000 }, index)
  heapWatch(state.heapBytes, warn).check(state)
  expect(warn.mock.calls).toEqual([[expect.stringMatching(text)]])
})

it('counts the stores of a process together, until they close', () => {
  const state = stateOf(100)
  const watches = [1, 2].map(() => heapWatch(6 * state.heapBytes, vi.fn()))
  watches[0]!.check(state)
  expect(watches[0]!.isFull(state)).toBe(false)
  watches[1]!.check(state)
  expect(watches.map((watch) => watch.isFull(state))).toEqual([true, true])
  watches[1]!.close()
  expect(watches[0]!.isFull(state)).toBe(false)
})

it('has no gauge in a simulation, whose nodes share a heap', () => {
  withGroup({}, ({ world }) => {
    const text = world.as(1, (node) => metricsText(node))
    expect(text).toMatch(/^rx_cluster_store_size_bytes/m)
    expect(text).not.toMatch(/^rx_cluster_store_heap_ratio/m)
  })
})
