/** How `check:behaviour` compares two runs, and what it reports. */
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { type Observation, type Run, differencesOf } from '../behaviour/compare.js'
import { Report, detailsOf } from '../behaviour/report.js'
import { ROOT } from '../../../test/guards/sources.ts'
import { frameText, valueText } from '../../../test/scenarios/behaviour/value-text.js'

function seen(kind: string, value: string, atMs: number, source = 'node 1'): Observation {
  return { kind, source, value, timesMs: [atMs] }
}

const runOf = (...observations: Observation[]): Run => ({ observations })
const PUT = runOf(seen('put', 'ok', 1))
const CRASH: Run = { observations: [], failure: 'it threw' }

/** Returns the report of these pairs of runs, whose seeds count from 1. */
function reportOf(...pairs: [ours: Run, theirs: Run][]): Report {
  const report = new Report()
  for (const [index, [ours, theirs]] of pairs.entries())
    report.add({ scenario: 'store', seed: index + 1, ours, theirs })
  return report
}

describe('the comparison', () => {
  it('prefers a difference in values to an earlier one in times', () => {
    const ours = [seen('get', 'a', 1), seen('get', 'b', 5), seen('get', 'c', 6)]
    const theirs = [seen('get', 'a', 2), seen('get', 'x', 5), seen('get', 'y', 6)]
    expect(differencesOf(ours, theirs)).toMatchObject([{ aspect: 'values', index: 1 }])
  })

  it('takes a result that one side lacks for a difference in values', () => {
    const [put, get] = [seen('put', 'ok', 1), seen('get', 'a', 2)]
    expect(differencesOf([put, put], [put, get])).toMatchObject([
      { kind: 'put', aspect: 'values', theirs: undefined },
      { kind: 'get', aspect: 'values', ours: undefined },
    ])
  })

  it('takes two nodes that finish in the other order for a difference in times', () => {
    const ours = [seen('get', 'a', 1), seen('get', 'b', 2, 'node 2')]
    const theirs = [seen('get', 'b', 2, 'node 2'), seen('get', 'a', 3)]
    expect(differencesOf(ours, theirs)).toMatchObject([{ aspect: 'times', source: 'node 1' }])
  })
})

describe('the report', () => {
  it('is equal if all runs are', () => {
    expect(reportOf([PUT, PUT], [PUT, PUT]).toJSON()).toEqual({
      verdict: 'equal',
      scenarios: { store: { compared: 2, observations: 2, differing: [] } },
      differences: [],
      failures: [],
    })
  })

  it('lists the seeds of each kind of call, with values apart from times', () => {
    const late = runOf(seen('put', 'ok', 2))
    const refused = runOf(seen('put', 'refused', 1))
    const report = reportOf([PUT, late], [PUT, PUT], [PUT, refused], [PUT, late])
    expect(report.verdict).toBe('different')
    expect(report.toString().split('\n')).toEqual([
      'Differences in values:',
      '  store, put: 1 seed (3)',
      '    node 1, result 1',
      '      this tree: ok at 1 ms',
      '      the other: refused at 1 ms',
      '',
      'Differences only in times:',
      '  store, put: 2 seeds (1, 4)',
      '    node 1, result 1',
      '      this tree: ok at 1 ms',
      '      the other: ok at 2 ms',
      '',
      'Scenarios:',
      '  store: compared 4 seeds with 4 observations, differences in 3 seeds (1, 3, 4)',
      '',
    ])
  })

  it("lets no node's earlier difference in times hide another node's value", () => {
    const ours = runOf(seen('get', 'a', 1), seen('get', 'b', 9, 'node 2'))
    const theirs = runOf(seen('get', 'a', 2), seen('get', 'x', 9, 'node 2'))
    expect(reportOf([ours, theirs]).toJSON().differences).toMatchObject([
      { first: { aspect: 'values', source: 'node 2' } },
    ])
  })

  it('is inconclusive without a run, or if a run fails or is empty on both sides', () => {
    const reports = [reportOf(), reportOf([PUT, PUT], [CRASH, CRASH]), reportOf([runOf(), runOf()])]
    for (const report of reports) expect(report.verdict).toBe('inconclusive')
  })

  it('takes a run that fails on one side for a difference, and gives the reason', () => {
    const report = reportOf([PUT, CRASH])
    expect(report.verdict).toBe('different')
    expect(report.toString()).toContain('the other: it threw')
  })

  it('shows the plan and the whole values of one seed', () => {
    const value = 'x'.repeat(1_000)
    const ours = { ...runOf(seen('put', value, 1)), plan: { delayMs: 5 } }
    const details = detailsOf({ scenario: 'store', seed: 7, ours, theirs: PUT })
    expect(details).toContain('plan: {"delayMs":5}')
    expect(details).toContain(value)
  })
})

describe('the text of an observation', () => {
  it('has the content of maps and sets', () => {
    expect(valueText(new Map([['a', new Set([1])]]))).toBe('{"a":[1]}')
  })

  it('has no stack trace, and no file of the checkout', () => {
    const message = `failed (${join(ROOT, 'src', 'moved.ts')}:12)\n    at Renamed.run (file.ts:3:4)`
    expect(valueText({ message })).toBe('{"message":"failed (<file>)"}')
  })

  it('differs if the last byte of a long frame does', () => {
    const endingIn = (byte: number) => frameText([Buffer.alloc(500), Buffer.of(byte)])
    expect(endingIn(1)).not.toBe(endingIn(2))
  })
})
