/** Replicas whose states differ, whose leader lacks committed entries, or whose disks stalled. */
import { describe, expect, it } from 'vitest'
import { type List, type ListOptions, type SimGroup, list, simGroup } from '../sim-group.ts'

const PIDS = [1, 2, 3]
const doubling = { ...list, apply: (state: List, item: unknown) => state.items.push(item, item) }

describe('a machine without hash', () => {
  const mismatchesOf = (options: (pid: number) => ListOptions) => {
    let found: string[] = []
    simGroup({ options }, (group, world) => {
      group.add(1, 'a')
      world.run(5_000)
      expect(PIDS.map((pid) => group.at(pid).report().state)).toEqual(PIDS.map(() => 'current'))
      expect(group.events.filter(({ type }) => type !== 'state-mismatch')).toEqual([])
      found = PIDS.flatMap((pid) => group.at(pid).report().warnings.map(({ problem }) => problem))
      expect(group.events.length > 0).toBe(found.length > 0)
    })
    return found
  }

  it('reports a different state, and is neither diverged nor repaired', () => {
    const options = (pid: number) => ({ machine: { ...(pid === 3 ? doubling : list), version: 2 } })
    expect(mismatchesOf(options)).toEqual([
      'has a different state than replica 3',
      'has a different state than replica 3',
      'has a different state than replicas 1, 2',
    ])
  })

  it.each<[string, ListOptions['machine']]>([
    ['a hash', { ...list, hash: () => 7 }],
    ['a later version', { ...list, version: 2, initial: () => ({ items: [], more: 0 }) }],
    ['save', { ...doubling, save: () => [], load: () => undefined }],
  ])('is not compared with a member that has %s', { tags: 'slow' }, (_, machine) => {
    expect(mismatchesOf((pid) => (pid === 3 ? { machine: machine! } : {}))).toEqual([])
  })
})

describe('a replica whose leader lacks committed entries', () => {
  /** Replicas 2 and 3 go on without the entry 'a', which 1 knows as committed. */
  function split(test: (group: SimGroup, world: SimGroup['world']) => void) {
    simGroup({}, (group, world) => {
      group.lead(1)
      world.crash(3)
      group.restart(2)
      group.add(1, ...'aaaaaaaaaa')
      world.partition([1], [2, 3])
      world.inject('crash 2; disk 2 rewind; restart 2; restart 3')
      world.run(10_000)
      group.lead(3)
      group.add(3, 'b')
      test(group, world)
    })
  }
  const codeAfter = (group: SimGroup, faults: string) => {
    group.errors.clear()
    group.world.inject(faults)
    group.world.run(5_000)
    return group.at(1).report().errorCode
  }

  it('stops after each restart, also for a snapshot, and runs without that leader', { tags: 'slow' }, () => {
    split((group) => {
      expect(codeAfter(group, 'heal')).toBe('INVARIANT_VIOLATED')
      expect(group.at(1).report().problem).toMatch(/store recover.*set it aside/)
      expect(codeAfter(group, 'crash 1; restart 1')).toBe('INVARIANT_VIOLATED')
      group.add(3, ...'b'.repeat(30))
      for (const pid of [2, 3]) group.call(pid, (replica) => replica.disk.compact())
      expect(codeAfter(group, 'crash 1; restart 1')).toBe('INVARIANT_VIOLATED')
      for (const _ of 'ab') {
        expect(codeAfter(group, 'crash 1; partition 1|2,3; restart 1')).toBeUndefined()
        expect(group.at(1).state.items).toEqual([...'aaaaaaaaaa'])
      }
      expect(codeAfter(group, 'heal')).toBe('INVARIANT_VIOLATED')
    })
  })

  it('stops if those entries are only in its snapshot', () => {
    split((group) => {
      group.call(1, (replica) => replica.disk.compact())
      expect(codeAfter(group, 'heal')).toBe('INVARIANT_VIOLATED')
    })
  })
})

it('a leader that has committed ahead of its disk recovers by itself', () => {
  simGroup({}, (group, world) => {
    group.lead(1)
    world.inject('disk 1 full')
    for (let count = 0; count < 30 && group.at(1).report().state !== 'disk-full'; count++) {
      group.add(1, 'x'.repeat(600_000))
    }
    // It closes before it tries the write again.
    world.inject('disk 1 room')
    world.as(1, () => void group.at(1).close())
    world.run(5_000)
    world.inject('heal; crash 1; partition 1|2,3; restart 1')
    world.run(500)
    expect(group.at(1).report().state).toBe('recovering')
    world.inject('heal')
    world.run(5_000)
    expect(group.at(1).report().state).toBe('current')
  })
})

it.each([1, 2, 3, 4, 5, 6])('a write succeeds soon after a stall of all disks (%i)', { tags: 'slow' }, (seed) => {
  simGroup({ seed }, (group, world) => {
    group.add(1, 'a')
    world.inject('disk 1 stall; disk 2 stall; disk 3 stall')
    world.as(1, () => group.at(1).propose('b').subscribe({ error() {} }))
    world.run(30_000)
    world.inject(`disk ${1 + (seed % 3)} run`)
    world.run(4_000)
    world.inject(`disk ${1 + ((seed + 1) % 3)} run`)
    const add = (replica: ReturnType<SimGroup['at']>) => replica.propose('c')
    expect(group.call(1 + (seed % 3), add, 3_000)).toMatchObject({ command: 'c' })
  })
})
