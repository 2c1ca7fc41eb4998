/** Replicas stay identical: versions of the state machine, comparisons and repairs. */
// @module-tag simulation
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'
import { type List, type ListOptions, list, simGroup } from '../sim-group.ts'
import { type World, raftSafety } from '../../../../src/testing.ts'
import { describe, expect, it } from 'vitest'
import { interval, mergeMap, take } from 'rxjs'
import '../../../support/refuse-warnings.ts'

const formatOf = (world: World, pid: number) =>
  Number(
    /"format":(\d)/.exec(new TextDecoder().decode(world.durableFiles(pid).get('identity')))?.[1],
  )

/** Notes with each item the version that applied it. */
const versioned = (supported: number | undefined): ListOptions => ({
  machine: {
    ...list,
    version: supported,
    apply: (state, item, { version = 1 }) => state.items.push(`${item}${version}`),
    save: (state, version = 1) => state.items.map((item) => (version > 1 ? { item } : item)),
    load: (state, part, version = 1) =>
      state.items.push(version > 1 ? (part as { item: unknown }).item : part),
  },
})

describe('the version of a state machine', () => {
  it('rises once every member supports it; a rollback works before and fails after', () => {
    const versions = new Map<number, number | undefined>()
    simGroup({ options: (pid) => versioned(versions.get(pid)) }, (group, world) => {
      raftSafety(world)
      const deploy = (pid: number, version: number | undefined, item: string) => {
        versions.set(pid, version)
        group.restart(pid)
        world.run(4_000)
        group.add(1, item)
      }
      group.add(1, 'a')
      deploy(1, 3, 'b')
      deploy(2, 2, 'c')
      group.call(2, (replica) => replica.snapshot())
      deploy(2, undefined, 'd')
      deploy(3, 2, 'e')
      expect(world.pids.map((pid) => formatOf(world, pid))).toEqual([1, 1, 1])
      deploy(2, 2, 'f')
      expect(world.pids.map((pid) => formatOf(world, pid))).toEqual([2, 2, 2])
      group.call(1, (replica) => replica.snapshot())
      group.restart(1, 2, 3)
      for (const pid of world.pids) expect(`${group.items(pid)}`).toBe('a1,b1,c1,d1,e1,f2')
      expect(group.errors.size).toBe(0)
      deploy(3, 1, 'g')
      expect(group.errors.get(3)).toMatchObject({ code: 'STORAGE_VERSION' })
      const { founding } = group.at(1)
      deploy(3, 3, 'h')
      deploy(2, 3, 'i')
      expect(`${group.items(3)}`).toMatch(/f2,g2,h2,i3$/)
      expect(group.at(3).founding).toBe(founding)
    })
  })

  it('waits for a member that is away, whatever it supported before', () => {
    const versions = [0, 2, 2, 1]
    simGroup({ options: (pid) => versioned(versions[pid]) }, (group, world) => {
      group.lead(1)
      world.crash(2)
      versions[3] = 2
      group.restart(3)
      world.run(5_000)
      group.add(1, 'a')
      expect(group.items(1)).toEqual(['a1'])
    })
  })

  it.each(['log', 'snapshot'])('keeps out an older replica that gets the %s', (source) => {
    let version = 2
    simGroup({ options: () => versioned(version) }, (group, world) => {
      group.lead(1)
      if (source === 'snapshot') group.call(1, (replica) => replica.snapshot())
      version = 1
      world.inject('crash 3; disk 3 wipe; restart 3')
      const outcome = group.call(1, (replica) => replica.change({ replace: [3] }), 30_000)
      expect(outcome).toMatchObject({ code: 'CHANGE_FAILED' })
      expect(group.errors.get(3)).toMatchObject({ code: 'STORAGE_VERSION' })
      expect(formatOf(world, 3)).toBe(source === 'snapshot' ? 2 : 1)
    })
  })
})

describe('a replica whose state differs', () => {
  const hash = ({ items }: List) => items.length
  const options = (version?: number) => () => ({ machine: { ...list, hash, version } })

  it.each([1, 3])('is reported and repaired under writes: replica %i, where 1 leads', (odd) => {
    simGroup({ options: options(2), limits: { maxMessageBytes: 4_096 } }, (group, world) => {
      group.lead(1)
      group.add(1, ...Array<string>(20).fill('x'.repeat(1_000)))
      world.run(5_000)
      expect(group.events).toEqual([])
      group.at(odd).state.items.push('wrong')
      group.call(odd, (replica) => replica.snapshot())
      let written = 0
      const writes = interval(20).pipe(
        take(200),
        mergeMap((item) => group.at(odd).propose(item)),
      )
      world.as(odd, () => writes.subscribe(() => written++))
      world.run(5_000)
      expect(group.events).toContainEqual(
        expect.objectContaining({ type: 'state-mismatch', at: 2, pid: odd }),
      )
      world.run(10_000)
      expect(group.events.filter(({ type }) => type === 'state-repaired')).toMatchObject([
        { at: odd },
      ])
      expect(written).toBe(200)
      expect(group.items(2)).toHaveLength(220)
      expect(group.items(odd)).toEqual(group.items(2))
      group.restart(odd)
      expect(group.items(odd)).toEqual(group.items(2))
    })
  })

  it.each([1, 2, 3])('is repaired through power failures and snapshots: seed %i', (seed) => {
    const random = seededRandom(seed)
    const small = () => ({ ...options(2)(), snapshotBytes: 500 })
    simGroup({ seed, options: small, limits: { maxMessageBytes: 1_000 } }, (group, world) => {
      const written: unknown[] = Array(10).fill('x'.repeat(300))
      group.add(3, ...written)
      for (let round = 0; round < 4; round++) {
        group.at(3).state.items.push('wrong')
        group.call(3, (replica) => replica.snapshot())
        expect(world.runUntil(() => group.at(3).replicationState.value === 'behind', 30_000)).toBe(true)
        const items = Array(12).fill(`${round}`.repeat(300))
        if (random() < 0.5) {
          group.add(1, ...items)
          written.push(...items)
        }
        world.run(Math.floor(random() * 80))
        const pid = 1 + Math.floor(random() * 3)
        world.inject(`power-off ${pid}; restart ${pid}`)
        world.run(25_000)
        for (const one of world.pids) expect(group.items(one)).toEqual(written)
      }
      expect(group.errors.size).toBe(0)
    })
  })

  it('is repaired in an idle group', () => {
    simGroup({ options: options(1) }, (group, world) => {
      group.add(3, 'a')
      group.at(3).state.items.push('wrong')
      world.run(5_000)
      expect(group.items(3, 'local')).toEqual(['a'])
    })
  })

  it.each([
    ['its machine has no version', undefined, [3]],
    ['no majority agrees', 2, [2, 3, 3]],
  ])('is reported once and goes on if %s', (_, version, spoiled) => {
    simGroup({ options: options(version) }, (group, world) => {
      group.lead(1)
      for (const pid of spoiled) group.at(pid).state.items.push('wrong')
      world.run(15_000)
      const own = group.events.filter(({ at }) => at === 3)
      expect(own.map(({ type }) => type)).toEqual(['state-mismatch', 'state-mismatch'])
      expect(group.add(3, 'a')).toMatchObject([{ command: 'a' }])
      expect(group.items(3)).toContain('wrong')
    })
  })

  it('goes on if the majority cannot take a snapshot', () => {
    const machine = { ...options(2)().machine, save: () => [() => 0], load: () => undefined }
    simGroup({ options: () => ({ machine }) }, (group, world) => {
      group.lead(1)
      group.at(3).state.items.push('wrong')
      world.run(3_000)
      expect(group.add(3, 'a')).toMatchObject([{ command: 'a' }])
      expect(group.events.map(({ type }) => type)).toContain('snapshot-failed')
    })
  })
})
