import { writeFileSync } from 'node:fs'
import { firstValueFrom as first } from 'rxjs'
import { expect, it, vi } from 'vitest'
import { restoreStore } from '../../../src/raft.ts'
import { localGroup, unversioned } from './local-group.ts'
import { allowWarnings } from '../../support/warnings.ts'
import '../../support/refuse-warnings.ts'

const KEYS = 3_500

it.each(['member', 'client'])(
  'the watches of a %s get a restore whole, over several tasks',
  async (kind) => {
    allowWarnings(/--group/)
    const { store, client, path } = await localGroup()
    const target = store('a')
    let [inTask, mostInTask] = [0, 0]
    const schema = (value: unknown): value is number => {
      if (inTask++ === 0) queueMicrotask(() => (inTask = 0))
      mostInTask = Math.max(mostInTask, inTask)
      return typeof value === 'number'
    }
    const view = (kind === 'member' ? target : client('a')).view('k/', { schema })
    const [sizes, batches, marks]: [number[], number[], boolean[]] = [[], [], []]
    const watches = [
      view.watch('', { from: 1 }).subscribe(({ hasMore }) => marks.push(hasMore === true)),
      view.watchMap().subscribe(({ size }) => sizes.push(size)),
      view
        .watchAll('')
        .subscribe((one) => batches.push(one.type === 'state' ? 0 : one.changes.length)),
    ]
    const until = (count: number) =>
      vi.waitFor(() => expect([sizes.length, batches.length]).toEqual([count, count]), 20_000)
    await until(1)
    await first(target.put('k/before', 1))
    await until(2)
    writeFileSync(path('file'), unversioned(KEYS))
    await restoreStore(target, path('file'), { overwrite: true })
    await until(3)
    await first(target.put('k/after', 1))
    await until(4)
    for (const watch of watches) watch.unsubscribe()
    expect(sizes).toEqual([0, 1, KEYS + 1, KEYS + 2])
    expect(batches).toEqual([0, 1, KEYS, 1])
    expect(marks).toEqual([false, ...Array(KEYS - 1).fill(true), false, false])
    expect(mostInTask).toBeLessThanOrEqual(watches.length * 1_000)
  },
)
