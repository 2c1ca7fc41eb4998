/** A transaction across views, with writes that their schemas have checked. */
import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import type { Store } from '../../../../../src/raft.ts'
import { withGroup } from '../../simulated-group.ts'

const Task = z.object({ state: z.enum(['queued', 'done']) })
const viewsOf = (store: Store) => ({
  tasks: store.view('tasks/', { schema: Task }),
  counts: store.view('counts/', { schema: z.string().transform(Number) }),
})

describe.each([1, 5])('at node %i', (pid) => {
  it('writes the keys of several views at once, or none of them', () =>
    withGroup({}, (group) => {
      const { tasks, counts } = viewsOf(group.stores.get(pid)!)
      const transact = (state: 'queued' | 'done') =>
        group.call(pid, (store) =>
          store.transact({
            if: [{ key: 'tasks/7', ifRevision: 0 }],
            then: [tasks.preparePut('7', { state }), counts.preparePut(state, '1', { ttlMs: 1_000 })],
          }),
        )
      expect([transact('queued').isDone, transact('done').isDone]).toEqual([true, false])
      const keys = () => group.call(6, (store) => store.list('')).map(({ key, value }) => [key, value])
      expect(keys()).toEqual([['counts/queued', '1'], ['tasks/7', { state: 'queued' }]])
      group.world.run(3_000)
      expect(keys()).toEqual([['tasks/7', { state: 'queued' }]])
    }))

  it('keeps its key and its checked value in the transaction of another view', () =>
    withGroup({}, (group) => {
      const { tasks, counts } = viewsOf(group.stores.get(pid)!)
      const task = { state: 'done' as const }
      const write = tasks.preparePut('7', task)
      Object.assign(task, { state: 'changed later' })
      group.call(pid, () => counts.transact({ then: [write, { put: 'done', value: '1' }] }))
      expect(group.call(6, (store) => store.list(''))).toMatchObject([
        { key: 'counts/done', value: '1' },
        { key: 'tasks/7', value: { state: 'done' } },
      ])
    }))
})

it('refuses a wrong value, key or option at once', () =>
  withGroup({}, (group) => {
    const { tasks, counts } = viewsOf(group.stores.get(1)!)
    expectTypeOf(counts.preparePut).parameter(1).toEqualTypeOf<string>()
    // @ts-expect-error -- the state is misspelt
    expect(() => tasks.preparePut('7', { state: 'queud' })).toThrow('preparePut: value.state')
    expect(() => tasks.transact({ then: [{ ...counts.preparePut('a', '1') }] })).toThrow('got a copy')
    expect(() => counts.preparePut('k'.repeat(1_024), '1')).toThrow('preparePut: key')
    expect(() => counts.preparePut('a', '1', { ttlMs: 0 })).toThrow('preparePut: ttlMs')
    expect(() => counts.preparePut('a', '1', { ifRevision: 0 } as never)).toThrow('ifRevision: unknown option')
  }))
