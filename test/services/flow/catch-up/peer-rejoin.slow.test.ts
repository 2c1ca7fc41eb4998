/** A matrix of outages. More seeds: `SEEDS=20`. */
// @module-tag simulation
import { expect, it } from 'vitest'
import { listen, publishOne } from '../../../../src/index.ts'
import { AnyNews, upTo } from '../cluster.ts'
import { type Outage, runOutage } from './outage.ts'

const SEEDS = Number(process.env['SEEDS'] ?? 1)
const PAIR = { nodes: 4, out: [3, 4] }
/** An ordinary topic of 250 kB/s, which is replayed to the nodes that wake. */
const BACKLOG: Partial<Outage> = {
  isFrozen: true,
  ms: 30_000,
  limits: { maxStallMs: 300_000 },
  beside(node, pid) {
    listen(node, AnyNews).subscribe()
    if (pid === 1) setInterval(() => publishOne(node, AnyNews, 'photo', 'x'.repeat(50_000)), 200)
  },
}
const CUT_BACKLOG = { ...BACKLOG, isFrozen: false, ms: 15_000, ownCallsMs: 1_200 }
const ROWS: Record<string, Outage> = {
  '1 of 2 cut off': { nodes: 2, out: [2] },
  '1 of 3 cut off for 30 s': { nodes: 3, out: [3], ms: 30_000 },
  '2 of 3 cut off': { nodes: 3, out: [2, 3] },
  '2 of 4 cut off for 8 s': { ...PAIR, ms: 8_000 },
  '4 of 6 cut off for 30 s': { nodes: 6, out: [3, 4, 5, 6], ms: 30_000 },
  '2 of 4 that joinCluster has forgotten': { ...PAIR, ms: 45_000, network: 'joined' },
  'a gateway that is back first': { nodes: 5, out: [4, 5], hasGateway: true },
  'a writer that stalls briefly during the outage': {
    nodes: 2,
    out: [2],
    ms: 14_200,
    meanwhile: [
      [6_000, 'pause 1'],
      [10_000, 'resume 1'],
    ],
  },
  'a gateway that is frozen during the outage': {
    ...PAIR,
    hasGateway: true,
    ms: 22_000,
    meanwhile: [
      [0, 'pause 1'],
      [20_000, 'resume 1'],
    ],
  },
  'a gateway whose servers restart meanwhile': {
    nodes: 5,
    out: [4, 5],
    hasGateway: true,
    ms: 40_000,
    meanwhile: [
      [1_000, 'crash 2; restart 2'],
      [15_000, 'crash 3; restart 3'],
    ],
  },
  'two crashes before': { ...PAIR, nodes: 6, crashBefore: [5, 6] },
  'a crash meanwhile': { ...PAIR, nodes: 5, crashDuring: [5] },
  '1 Mbit/s': { ...PAIR, bytesPerSecond: 125_000 },
  'a fetch of 8 s': { ...PAIR, bytesPerSecond: 125_000, bytes: 1_000_000 },
  '1 of 2 frozen': { nodes: 2, out: [2], isFrozen: true },
  '2 of 4 frozen for 8 s': { ...PAIR, isFrozen: true, ms: 8_000 },
  '3 of 5 frozen for 30 s': { nodes: 5, out: [3, 4, 5], isFrozen: true, ms: 30_000 },
  '1 of 3 frozen and forgotten': {
    nodes: 3,
    out: [3],
    isFrozen: true,
    ms: 45_000,
    network: 'joined',
  },
  '1 of 3 frozen, with a backlog': { nodes: 3, out: [3], ...BACKLOG },
  '3 of 5 frozen, with a backlog': { nodes: 5, out: [3, 4, 5], ...BACKLOG },
  '1 of 2 cut off, with a backlog': { nodes: 2, out: [2], ...CUT_BACKLOG },
  '1 of 4 cut off for 9.5 s, with a backlog': { nodes: 4, out: [4], ...CUT_BACKLOG, ms: 9_500 },
  '2 of 3 cut off, with a backlog': { nodes: 3, out: [2, 3], ...CUT_BACKLOG },
  '2 of 4 cut off, with a backlog': { ...PAIR, ...CUT_BACKLOG },
  '1 of 3 cut off on a bus': { nodes: 3, out: [3], network: 'bus' },
  '2 of 4 cut off on a bus': { ...PAIR, network: 'bus' },
  '2 of 4 cut off on a bus for 40 s': { ...PAIR, network: 'bus', ms: 40_000 },
  '2 of 4 frozen on a bus': { ...PAIR, network: 'bus', isFrozen: true },
  '1 of 3 cut off on a bus with a roster': { nodes: 3, out: [3], network: 'roster' },
  '2 of 4 cut off on a bus with a roster': { ...PAIR, network: 'roster' },
  '2 of 4 cut off on a bus with a roster for 40 s': { ...PAIR, network: 'roster', ms: 40_000 },
  '2 of 4 frozen on a bus with a roster': { ...PAIR, network: 'roster', isFrozen: true },
  '17 of 50 cut off, with 20 topics': {
    nodes: 50,
    out: upTo(17).map((at) => 34 + at),
    topics: 20,
    bytes: 20_000,
  },
}

it.each(Object.entries(ROWS))(
  'no update is undone, and healthy nodes serve: %s',
  async (_, outage) => {
    for (const seed of upTo(SEEDS)) {
      const result = await runOutage(outage, seed + 1)
      expect(result, `seed ${seed + 1}`).toMatchObject({ undone: 0, failed: 0, unoffered: 0 })
      expect(result.confirmed).toBeGreaterThan(300)
      expect(result.delayMs).toBeLessThanOrEqual(500)
    }
  },
)
