/** The same seed gives the same trace, byte for byte, on every version of Node. */
// @module-tag simulation
import { createHash } from 'node:crypto'
import { afterAll, expect, it } from 'vitest'
import { EMPTY_LIST } from '../../../src/common/base/list.ts'
import type { Protocol, SimulationOptions } from '../../../src/testing/simulation/world.ts'
import * as rx from 'rxjs'
import { elect } from '../../../examples/leader-election/elect.ts'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { simulate } from '../../../src/testing/simulation/simulate.ts'

const SEEDS = Array.from({ length: 40 }, (_, index) => index + 1)

/** An election, and further traffic that uses RxJS's timers, `Math.random` and dates. */
const busy: Protocol = (node, local) =>
  rx.merge(
    elect(node, {}, local),
    rx.interval(170).pipe(
      rx.filter(() => Math.random() < 0.5),
      rx.tap((n) =>
        node.outbox.next({ pid: 1 + Math.floor(Math.random() * 4), msg: [n, new Date()] }),
      ),
      rx.debounceTime(200),
      rx.timestamp(),
    ),
  )

/** Returns a network lane of random faults from a seed. */
function randomFaults(seed: number): string {
  const random = seededRandom(seed + 1_000)
  const pick = (words: readonly string[]): string =>
    words[Math.floor(random() * words.length)] ?? 'heal'
  const faults = [
    ...[
      'drop 20%',
      'duplicate 10% 1>*',
      'reorder 30% *>2',
      'delay 1..40ms',
      'delay ~15ms',
      'bandwidth 20000',
    ],
    ...[
      'partition 1,2|3,4',
      'cut 1>3',
      'cut 2-4',
      'restore 2-4',
      'reset 1-2',
      'heal',
      'skew 3 x1.05 +40ms',
    ],
    ...['pause 4', 'resume 4', 'crash 2', 'restart 2'],
  ]
  let alive = true
  const possible = (fault: string): string => {
    // A restart of a running process is refused.
    if (fault === 'restart 2' && alive) return 'heal'
    if (fault.endsWith(' 2')) alive = fault === 'restart 2'
    return fault
  }
  const group = (): string => `${Math.ceil(random() * 900)}ms (${possible(pick(faults))})`
  return Array.from({ length: 12 }, group).join(' ')
}

/** Returns the trace of a run as text. */
function trace(seed: number): string {
  const lines: string[] = []
  const options: SimulationOptions = { seed, peers: 4, protocol: busy, network: randomFaults(seed) }
  simulate(options, (world) => {
    world.trace.subscribe((event) => lines.push(JSON.stringify(event)))
    world.run(8_000)
  })
  return lines.join('\n')
}

const digest = (text: string): string =>
  createHash('sha256').update(text).digest('hex').slice(0, 16)

afterAll(() => {
  // Shared by all empty lists: any push to it would be a bug.
  expect(EMPTY_LIST).toEqual([])
})

it('the same seed gives the same trace, and different seeds give different ones', () => {
  const first = SEEDS.map(trace)
  expect(SEEDS.slice(0, 15).map(trace)).toEqual(first.slice(0, 15))
  expect(new Set(first).size).toBe(SEEDS.length)
  // Equal on Node 20, 22 and 24. A change of the protocol's timing changes it: `vitest -u`.
  expect(digest(first.join('\n'))).toMatchInlineSnapshot(`"924d5cf00020bcde"`)
})
