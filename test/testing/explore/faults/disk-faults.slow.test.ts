/** `explore` finds what a disk may lose, and harms no protocol that syncs. */
// @module-tag simulation
import { DISK_KINDS, type Plan, type Scenario, chaos, explore } from '../../../../src/testing.ts'
import { Observable, type Subscriber } from 'rxjs'
import { describe, expect, it } from 'vitest'
import type { OpenFile } from '../../../../src/common/ports/files.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { outputs } from '../../../scenarios/planted/outputs.ts'
import { runPlan } from '../run-plan.ts'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'

type Bug =
  | 'answers before the sync'
  | 'syncs no folder'
  | 'tries a failed sync again'
  | 'leaves a gap where a write failed'
type Output = { readonly saved: number } | { readonly found: readonly number[] }

const RECORD_BYTES = 8
const KINDS = DISK_KINDS.filter((kind) => !['disk-flip', 'disk-wipe', 'disk-rewind'].includes(kind))

/** Appends a number to a file for each command, and outputs it once it is durable. */
class Journal {
  readonly #subscriber: Subscriber<Output>
  readonly #bug: Bug | undefined
  #file: OpenFile | undefined
  #end = 0

  constructor(subscriber: Subscriber<Output>, bug: Bug | undefined) {
    this.#subscriber = subscriber
    this.#bug = bug
  }

  /** Outputs what the file has, up to the first torn record. */
  read(file: OpenFile): void {
    file.read(0, 10_000, (_error, bytes = new Uint8Array()) => {
      const records = new TextDecoder().decode(bytes).match(/.{8}/gs) ?? []
      const torn = records.findIndex((record) => !/^\d{7}\.$/.test(record))
      const found = (torn < 0 ? records : records.slice(0, torn)).map(Number)
      this.#file = file
      this.#end = found.length * RECORD_BYTES
      this.#subscriber.next({ found })
    })
  }

  append(value: number): void {
    const file = this.#file
    const record = new TextEncoder().encode(`${String(value).padStart(7, '0')}.`)
    file?.write(this.#end, [record], (...[error]) => {
      if (error !== undefined) {
        if (this.#bug !== 'leaves a gap where a write failed') this.#file = undefined
      } else if (this.#bug === 'answers before the sync') this.#subscriber.next({ saved: value })
      else this.#sync(file, value)
    })
    this.#end += RECORD_BYTES
  }

  #sync(file: OpenFile, value: number): void {
    file.sync((...[error]) => {
      if (error === undefined && this.#file !== undefined) this.#subscriber.next({ saved: value })
      else if (this.#bug === 'tries a failed sync again') this.#sync(file, value)
      // Nothing is known of earlier writes: the next process reads what is there.
      else this.#file = undefined
    })
  }
}

function journals(bug?: Bug): Scenario {
  return {
    peers: 1,
    minPeers: 1,
    untilMs: 3_000,
    recoveryMs: 500,
    faults: { kinds: KINDS, everyMs: 300, durationMs: 200 },
    commands: (random) =>
      Array.from({ length: 30 }, (_, index) => ({
        atMs: Math.floor(random() * 2_500),
        pid: 1,
        name: 'append',
        args: index,
      })),
    protocol: (_node, { disk }, commands) =>
      new Observable<Output>((subscriber) => {
        const journal = new Journal(subscriber, bug)
        disk.open('journal', true, (_error, file?) => {
          if (file === undefined) return
          if (bug === 'syncs no folder') journal.read(file)
          else disk.syncFolder((...[error]) => error === undefined && journal.read(file))
        })
        return commands.subscribe(({ args }) => journal.append(Number(args)))
      }),
    checks: (world) =>
      world.check('what was saved is found', (trace) => {
        const saved = new Set<number>()
        return new Observable((violations) =>
          trace.pipe(outputs<Output>()).subscribe(({ value }) => {
            if ('saved' in value) saved.add(value.saved)
            else for (const one of saved) if (!value.found.includes(one)) violations.next(`${one}`)
          }),
        )
      }),
  }
}

describe('disk faults', () => {
  it('harm no protocol that syncs', async () => {
    const { failure } = await explore({ scenario: journals(), seeds: 200, progress: false, throwOnFailure: false })
    expect(`${failure}`).toBe('undefined')
  })

  it.each<[Bug, RegExp]>([
    ['answers before the sync', /power-off/],
    ['syncs no folder', /power-off/],
    ['tries a failed sync again', /disk 1 fail/],
    ['leaves a gap where a write failed', /disk 1 full/],
  ])('find a protocol that %s', async (bug, fault) => {
    const { failure } = await explore({
      scenario: journals(bug),
      shrink: { runs: 100, seeds: 5, small: 20 },
      progress: false,
      throwOnFailure: false,
    })
    expect(failure?.violation.check).toBe('what was saved is found')
    expect(failure?.replay).toMatch(fault)
    expect(failure?.shrunk.events).toBeLessThanOrEqual(6)
  })

  it('give the same bytes for the same seed', () => {
    const files = (seed: number): unknown => {
      const scenario = journals()
      let bytes: unknown
      const checks: Scenario['checks'] = (world) =>
        world.at(2_999, () => (bytes = [...world.durableFiles(1)].map(String)))
      runPlan({ ...scenario, checks }, generatePlan(scenario, seed))
      return bytes
    }
    const found = [1, 2, 3, 4, 5].map(files)
    expect([1, 2, 3, 4, 5].map(files)).toEqual(found)
    expect(new Set(found.map(String)).size).toBeGreaterThan(1)
  })

  it('damage less than half of the disks', () => {
    const damaged = ({ faults }: Pick<Plan, 'faults'>): number =>
      new Set(
        faults.flatMap(({ fault }) =>
          fault.type === 'disk' && ['flip', 'wipe', 'rewind'].includes(fault.action)
            ? [fault.pid]
            : [],
        ),
      ).size
    const kinds = ['disk-flip', 'disk-wipe', 'disk-rewind'] as const
    for (const [peers, max] of [
      [1, 0],
      [2, 0],
      [3, 1],
      [5, 2],
    ] as const) {
      const counts = Array.from({ length: 50 }, (_, seed) =>
        damaged({ faults: chaos(seededRandom(seed), { peers, untilMs: 60_000, kinds }) }),
      )
      expect(Math.max(...counts)).toBe(max)
    }
  })
})
