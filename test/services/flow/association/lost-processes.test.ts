/** What a node tells a peer that it had lost. */
import { expect, it } from 'vitest'
import type { Environment } from '../../../../src/common/ports/environment.ts'
import { LostProcesses } from '../../../../src/services/flow/association/lost-processes.ts'
import type { Association, Loss } from '../../../../src/services/flow/association/association.ts'
import { StallClock } from '../../../../src/services/flow/association/stall-clock.ts'

it.each([
  [0, true],
  [1, false],
])('a node that has woken, and then made %i retained writes, says that it was frozen: %s', (writes, wasFrozen) => {
  const clock = new StallClock({ monotonicMs: () => 1_100 } as Environment, () => {})
  clock.wokenMs = 1_000
  const peer = { pid: 2, incarnation: 'a', carrier: { wasSilent: false } } as Association
  const lostProcesses = new LostProcesses(1, clock, new Set())
  lostProcesses.lost(peer, { reason: 'peer-timeout' } as Loss)
  lostProcesses.writes += writes
  expect(lostProcesses.greetingFor(peer, () => false)).toEqual({ reachablePeers: [], wasFrozen })
})
