/** Writes under low message limits and under load, local and relayed. */
import { type List, type SimGroup, list, simGroup } from '../sim-group.ts'
import { type MessageLimits, fits } from '../../../../src/raft/replication/members/message-budget.ts'
import { asyncScheduler, firstValueFrom, forkJoin, tap, throwError } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { memoryStorage, newDisk } from '../memory-storage.ts'
import { DEFAULT_LIMITS } from '../../../../src/common/model/limits.ts'
import { RemoteProposer, type RemoteSetup } from '../../../../src/raft/replication/commands/remote-proposer.ts'
import { createNode } from '../../../../src/index.ts'
import { openReplica } from '../../../../src/raft.ts'
import '../../../support/refuse-warnings.ts'

const many = (length: number, item: unknown) => Array<unknown>(length).fill(item)

describe('under low message limits', () => {
  it.each([
    { maxMessageBytes: 128 * 1024 },
    { maxMessageBytes: 2_000, maxMessageValues: 100 },
    { maxMessageBytes: 200, maxMessageValues: 16 },
  ])('bursts, old entries and snapshots travel: %o', (limits) => {
    simGroup({ limits }, (group, world) => {
      const dead: string[] = []
      for (const pid of [1, 2])
        world.node(pid).deadLetters.subscribe(({ reason }) => dead.push(reason))
      group.lead(1)
      for (const round of [1, 2]) {
        world.crash(3)
        expect(group.add(2, ...many(600, 'x'.repeat(200)))).toHaveLength(600)
        for (let count = 0; count < 30; count++) {
          group.add(1, count)
          if (round === 2 && count < 2) group.call(1, (replica) => replica.snapshot())
        }
        world.restart(3)
        expect(group.items(3)).toHaveLength(round * 630)
      }
      const largest = group.at(2).commandBytesMax
      expect(group.add(2, new Uint8Array(largest))).toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringContaining('maxMessageBytes'),
      })
      expect(group.add(2, new Uint8Array(largest - 5))).toHaveLength(1)
      expect(dead.filter((reason) => reason.startsWith('too-'))).toEqual([])
    })
  })

  it('a member gets commands that are larger than its own limit', async () => {
    const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://unequal-limits-${pid}` }))
    const nodes = [
      await createNode({ peers }, 1),
      await createNode({ peers }, 2, { maxMessageBytes: 2_000 }),
    ] as const
    const open = (node: (typeof nodes)[0]) =>
      openReplica(node, {
        group: 'list',
        members: [1, 2],
        storage: memoryStorage(newDisk(node.pid)),
        machine: list,
      })
    const [large, small] = [open(nodes[0]), open(nodes[1])]
    try {
      const text = 'abcdefg'.repeat(10_000)
      await firstValueFrom(large.propose(text))
      expect(await firstValueFrom(small.read(({ items }) => items))).toEqual([text])
    } finally {
      await Promise.all(nodes.map((node) => node.close()))
    }
  })
})

describe('a relayed command', () => {
  const clientOf = (group: SimGroup, limits: MessageLimits, ask?: RemoteSetup['ask']) =>
    new RemoteProposer({
      ...{ group: 'list', limits, scheduler: asyncScheduler, random: () => 0.5 },
      ask:
        ask ??
        ((block) =>
          group
            .at(2)
            .relayed.relay(block, limits)
            .pipe(tap((outcome) => expect(fits(outcome, limits)).toBe(true)))),
    })

  it('gets its result although those of its block exceed a message', () => {
    const apply = (state: List, size: unknown) => many(size as number, state.items.push(size))
    simGroup({ options: () => ({ machine: { ...list, apply } }) }, (group) => {
      const client = clientOf(group, { maxMessageBytes: 4_000, maxMessageValues: 500 })
      const results = group.call(2, () =>
        forkJoin(many(50, 100).map((size) => client.propose(size))),
      )
      expect(results).toMatchObject(many(50, 0).map((_, at) => ({ result: many(100, at + 1) })))
      expect(`${group.call(2, () => client.propose(1_000))}`).toMatch(/took effect/)
      expect(group.items(1)).toHaveLength(51)
    })
  })

  it('fails with the error of a member that refuses it', () => {
    simGroup({}, (group) => {
      const error = new Error('refused')
      const client = clientOf(group, DEFAULT_LIMITS, () => throwError(() => error))
      for (const item of 'ab') expect(group.call(2, () => client.propose(item))).toBe(error)
    })
  })

  it('is not mistaken for one of a session of the next founding', () => {
    simGroup({ options: () => ({ machine: { ...list, version: 2 } }) }, (group, world) => {
      const client = clientOf(group, DEFAULT_LIMITS)
      group.call(2, () => client.propose('lost'))
      const { founding } = group.at(2)
      for (const pid of world.pids) world.inject(`crash ${pid}; disk ${pid} wipe`)
      for (const pid of world.pids) world.restart(pid)
      group.add(2, 'a', 'b')
      group.call(2, () => client.propose('c'))
      expect(group.items(1)).toEqual(['a', 'b', 'c'])
      expect(group.at(2).founding).not.toBe(founding)
    })
  })
})

it('upkeep is taken by an overloaded replica, and passes the writes that wait', () => {
  simGroup(
    { limits: { maxMessageBytes: 1_000 }, options: () => ({ maxPending: 600 }) },
    (group, world) => {
      group.add(2, 'first')
      const replica = group.at(2)
      let refusal: unknown
      world.as(2, () => {
        for (const item of many(601, 'x'.repeat(400)))
          replica.propose(item).subscribe({ error: (error) => (refusal = error) })
        replica.upkeep('upkeep').subscribe()
      })
      world.run(1_000)
      expect(refusal).toMatchObject({ code: 'OVERLOADED' })
      expect(replica.state.items).toHaveLength(602)
      expect(replica.state.items.indexOf('upkeep')).toBeLessThan(300)
    },
  )
})

it('commands and results share no memory with the state', () => {
  const item = () => ({ tags: ['a'], bytes: Uint8Array.of(1), at: new Date(5) })
  type Item = ReturnType<typeof item>
  const apply = (state: List, one: unknown) => new Map([[state.items.push(one), one]])
  const spoil = (applied: unknown) => {
    const { command, result } = applied as { command: Item; result: Map<number, Item> }
    for (const one of [command, result.get(1) as Item]) {
      expect(one.tags.push('b')).toBe(2)
      one.bytes.fill(9)
      one.at.setTime(9)
    }
  }
  simGroup({ options: () => ({ machine: { ...list, apply } }) }, (group) => {
    group.lead(1)
    group.at(1).applied.subscribe(spoil)
    spoil(group.call(1, (replica) => replica.propose(item())))
    expect(group.items(1)).toEqual([item()])
  })
})
