/** The soak: its account of envelopes finds every violation, and a short run has none. */
import { mkdtempSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { tempFolder } from '../../harness/temp-folder.js'
import { describe, expect, it } from 'vitest'
import { Audit } from '../soak/audit.js'
import { JournalReader, openJournal } from '../soak/journal.js'
import { once } from 'node:events'
import { isAlive, runSoak, startSoak } from './run.ts'

type Entry = readonly (string | number)[]
interface Account {
  readonly problems: readonly string[]
  readonly [total: string]: unknown
}
interface TestAudit {
  readonly problems: string[]
  entry(pid: number, incarnation: number, fields: readonly string[]): void
  fault(kind: string, pid: number, startMs: number): (endMs: number) => void
  killed(pid: number, incarnation: number): void
  close(): Record<string, number>
}

const directory = tempFolder()

/** Writes the journals of both ends, and accounts for them. Names are `pid.incarnation`. */
function account(
  journals: Readonly<Record<string, readonly Entry[]>>,
  happen: (audit: TestAudit) => void = () => undefined,
): Account {
  const audit = new Audit() as TestAudit
  happen(audit)
  const place = mkdtempSync(join(directory, 'journals-'))
  for (const [name, entries] of Object.entries(journals)) {
    const [pid, incarnation] = name.split('.').map(Number) as [number, number]
    const write = openJournal(join(place, name)) as (...entry: Entry) => void
    for (const entry of entries) write(...entry)
    const reader = new JournalReader(join(place, name)) as {
      read(each: (fields: readonly string[]) => void): void
    }
    reader.read((fields) => audit.entry(pid, incarnation, fields))
  }
  return { ...audit.close(), problems: audit.problems }
}

const delivered = (...sequences: readonly number[]): Entry[] =>
  sequences.map((sequence) => ['delivered', 1, 0, sequence, 200 + sequence, 1])
const dead = (sequence: number, reason: string, outcome: string): Entry => [
  ...['dead', 2, sequence, reason, outcome, 100, 3_000],
]
const FOUR: Entry = ['sent', 2, 0, 4, 100]
const RIGHT = { sent: 4, delivered: 4, dead: 0, lost: 0, duplicated: 0, reordered: 0 }

describe('the audit of a soak', () => {
  it('accepts what was delivered once and in order', () => {
    const result = account({ '1.0': [FOUR], '2.0': delivered(0, 1, 2, 3) })
    expect(result).toEqual({ ...RIGHT, unaccounted: 0, problems: [] })
  })

  it.each<[string, Entry[], Entry[], object, string]>([
    ['a loss', [], delivered(0, 1, 3), { lost: 1, delivered: 3 }, 'lost: envelope 2 of 1'],
    ['a duplicate', [], delivered(0, 1, 1, 2, 3), { duplicated: 1 }, 'duplicated: envelope 1'],
    ['a swap', [], delivered(0, 2, 1, 3), { reordered: 1 }, 'delivered after 2 at 0.2 s'],
    [
      'a false `not-delivered`',
      [dead(2, 'rejected', 'not-delivered')],
      delivered(0, 1, 2, 3),
      { unaccounted: 1 },
      'not-delivered, and it was delivered',
    ],
    [
      'an `unknown` that no fault explains',
      [dead(3, 'peer-removed', 'unknown')],
      delivered(0, 1, 2),
      { unaccounted: 1, delivered: 3, dead: 1 },
      'unknown (peer-removed) at 3.0 s, and no fault explains it',
    ],
    [
      'an `unknown` of a queue that was full',
      [dead(3, 'queue-full', 'unknown')],
      delivered(0, 1, 2),
      { unaccounted: 1, delivered: 3, dead: 1 },
      'unknown (queue-full)',
    ],
    [
      'a receipt for what was not delivered',
      [dead(3, 'rejected', 'not-delivered'), ['receipt', 2, 3]],
      delivered(0, 1, 2),
      { unaccounted: 1, delivered: 3, dead: 1 },
      'has a receipt, and was not delivered',
    ],
    ['what was never sent', [], delivered(0, 1, 2, 3, 4), { unaccounted: 1 }, 'was never sent'],
    [
      'damage',
      [],
      [...delivered(0, 1, 2), ['delivered', 1, 0, 3, 203, 0]],
      { unaccounted: 1 },
      'damaged',
    ],
  ])(
    'finds %s, and names the envelope and the fault before it',
    (_, sender, receiver, wrong, text) => {
      const result = account({ '1.0': [FOUR, ...sender], '2.0': receiver }, (audit) => {
        audit.fault('flood', 1, 50)(90)
        audit.fault('remove', 1, 60)(90)
      })
      expect(result).toMatchObject({ ...RIGHT, unaccounted: 0, ...wrong })
      expect(result.problems).toHaveLength(1)
      expect(result.problems[0]).toContain(text)
      expect(result.problems[0]).toMatch(/the fault before it: remove of 1 at 0.1 s$/)
    },
  )

  it('accepts `unknown` of a killed receiver, whether it was delivered or not', () => {
    const unknown = [1, 2].map((sequence) => dead(sequence, 'peer-restarted', 'unknown'))
    const journals = { '1.0': [FOUR, ...unknown], '2.0': delivered(0, 1), '2.1': delivered(3) }
    const kill = (audit: TestAudit): void => audit.fault('kill', 2, 2_000)(2_500)
    expect(account(journals, kill)).toMatchObject({ ...RIGHT, delivered: 3, dead: 1, problems: [] })
  })

  it('finds a delivery to two incarnations of a receiver', () => {
    const result = account({ '1.0': [FOUR], '2.0': delivered(0, 1), '2.1': delivered(1, 2, 3) })
    expect(result).toMatchObject({ ...RIGHT, duplicated: 1 })
  })

  it('of a killed sender only the last envelopes may be missing', () => {
    const kill = (audit: TestAudit): void => audit.killed(1, 0)
    const last = account({ '1.0': [FOUR], '2.0': delivered(0, 1) }, kill)
    expect(last).toMatchObject({ ...RIGHT, delivered: 2, dead: 2, problems: [] })
    const middle = account({ '1.0': [FOUR], '2.0': delivered(0, 3) }, kill)
    expect(middle).toMatchObject({ ...RIGHT, delivered: 2, lost: 2 })
  })

  it.each(['NOT_DELIVERED', 'DELIVERY_UNKNOWN'])(
    'excuses the dead letter after %s only if a kill ended the journal there',
    (code) => {
      const kill = (audit: TestAudit): void => audit.killed(1, 0)
      const cut = { '1.0': [FOUR, ['failed', 2, 3, code]], '2.0': delivered(0, 1, 2) }
      expect(account(cut, kill)).toMatchObject({ ...RIGHT, delivered: 3, dead: 1, problems: [] })
      expect(account(cut)).toMatchObject({ lost: 1, unaccounted: 1 })
      const continued = { ...cut, '1.0': [...cut['1.0'], ['sent', 2, 4, 1, 300]] }
      expect(account(continued, kill)).toMatchObject({ lost: 1, unaccounted: 1 })
    },
  )
})

describe('a journal', () => {
  it('is read while it grows, over several files, which are removed', () => {
    const place = mkdtempSync(join(directory, 'growing-'))
    const path = join(place, 'journal')
    const write = openJournal(path, 20) as (...entry: Entry) => void
    const reader = new JournalReader(path) as { read(each: (fields: Entry) => void): void }
    const read: Entry[] = []
    for (let number = 0; number < 20; number++) {
      write('entry', number)
      if (number % 7 === 0) reader.read((fields) => read.push(fields))
    }
    reader.read((fields) => read.push(fields))
    expect(read).toEqual(Array.from({ length: 20 }, (_, number) => ['entry', `${number}`]))
    expect(readdirSync(place)).toHaveLength(1)
  })
})

describe('npm run soak', { concurrent: true, timeout: 120_000 }, () => {
  it('three nodes with keys under each kind of fault: every envelope is accounted for', async ({
    expect: own,
  }) => {
    const { code, result, err } = await runSoak(
      ...['--processes', '3', '--rate', '600', '--every', '1', '--minutes', '0.5'],
    )
    const wrong = { lost: 0, duplicated: 0, reordered: 0, unaccounted: 0 }
    own({ code, ...result }, err).toMatchObject({ code: 0, ...wrong })
    own(Object.keys(result['faults'] as object)).toHaveLength(11)
    own(result['delivered']).toBeGreaterThan(500)
  })

  it('that is interrupted says what it has seen so far, and leaves no process', async ({
    expect: own,
  }) => {
    const run = startSoak('--processes', '2', '--rate', '200', '--every', '60', '--minutes', '5')
    // The first line of progress.
    await once(run.child.stderr!, 'data')
    run.child.kill('SIGINT')
    const { code, out } = await run.ended
    own(code).toBe(130)
    own(JSON.parse(out)).toMatchObject({ lost: 0, duplicated: 0, reordered: 0, unaccounted: 0 })
    own(isAlive(run)).toBe(false)
  })
})
