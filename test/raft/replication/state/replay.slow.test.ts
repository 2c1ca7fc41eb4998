/** Applying entries that are only on the disk. */
import { asyncScheduler, firstValueFrom, forkJoin } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { fileStorage, openReplica } from '../../../../src/raft.ts'
import { RaftLog } from '../../../../src/raft/consensus/raft/raft-log.ts'
import { StateUpdater } from '../../../../src/raft/replication/state/state-updater.ts'
import { createNode } from '../../../../src/index.ts'
import { directory } from '../../../cli/command.ts'
import fs from 'node:fs'
import { localConfig } from '../../../../examples/local-config.ts'
import { membershipOf } from '../../../../src/raft/consensus/raft/membership.ts'
import '../../../support/refuse-warnings.ts'

it('reads a log of large records about once to replay it', async () => {
  await using folder = await directory()
  await using node = await createNode(await localConfig('replay', 1), 1)
  const machine = {
    initial: () => ({ count: 0 }),
    apply: (state: { count: number }, _command: unknown) => ++state.count,
  }
  const open = () =>
    openReplica(node, { group: 'g', members: [1], storage: fileStorage(folder.path), machine })
  const former = open()
  const batch = Array.from({ length: 10 }, () => new Uint8Array(50_000))
  for (let round = 0; round < 80; round++)
    await firstValueFrom(forkJoin(batch.map((one) => former.propose(one))))
  await former.close()

  const read = vi.spyOn(fs, 'read')
  onTestFinished(() => read.mockRestore())
  await using replica = open()
  await firstValueFrom(replica.applied)
  read.mockClear()
  expect(await firstValueFrom(replica.read(({ count }) => count))).toBe(800)
  const bytes = read.mock.calls.reduce((sum, call: unknown[]) => sum + (call[3] as number), 0)
  expect(bytes / 40e6).toBeGreaterThan(0.1)
  expect(bytes / 40e6).toBeLessThan(1.6)
}, 60_000)

it('applies the committed entry, not the replaced one that the disk still has', () => {
  const block = (first: number, term: number) => ({
    first,
    term,
    count: 1,
    bytes: Uint8Array.of(term),
  })
  const log = new RaftLog({ index: 0, term: 0 }, membershipOf([]))
  log.append(block(1, 1))
  log.release(1, 0)
  log.append(block(2, 2))
  const read = (_: number, __: number, done: (blocks: unknown) => void) =>
    done([block(1, 1), block(2, 1)])
  const apply = vi.fn()
  const scheduler = Object.create(asyncScheduler, { now: { value: () => 0 } })
  const handler = { onApplied: vi.fn(), onAdvanced: vi.fn() }
  new StateUpdater(
    { log, commitIndex: 2 } as never,
    { read } as never,
    scheduler,
    { apply, encodeAhead: () => false } as never,
    handler as never,
  ).applyCommitted()
  expect(apply.mock.calls.flat()).toEqual([block(1, 1), block(2, 2)])
})

it('encodes a save that has begun during a block before it applies the next one', () => {
  const log = new RaftLog({ index: 0, term: 0 }, membershipOf([]))
  for (const first of [1, 2]) log.append({ first, term: first, count: 1, bytes: Uint8Array.of(0) })
  const steps: string[] = []
  let unencoded = 0
  const state = {
    apply() {
      steps.push('apply')
      if (steps.length === 1) updater.afterBlock(() => (unencoded = 2))
    },
    encodeAhead: () => unencoded > 0 && steps.push(`encode ${unencoded--}`) > 0,
  }
  const scheduler = Object.create(asyncScheduler, { now: { value: () => 0 } })
  const handler = { onApplied: vi.fn(), onAdvanced: vi.fn() }
  const updater = new StateUpdater({ log, commitIndex: 2 } as never, {} as never, scheduler, state as never, handler as never)
  updater.applyCommitted()
  expect(steps).toEqual(['apply', 'encode 2', 'encode 1', 'apply'])
})
