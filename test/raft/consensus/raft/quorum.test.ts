/** What a quorum has reached: properties, and the cases of etcd's raft word for word. */
import { MISSING_FIXTURES, type ScriptCase, fixtureFiles, parseScript } from '../fixtures.ts'
import { describe, expect, it } from 'vitest'
import { quorumValue, voteResult } from '../../../../src/raft/consensus/raft/quorum.ts'
import type { Voters } from '../../../../src/raft/consensus/raft/membership.ts'
import type { Pid } from '../../../../src/common/model/pid.ts'
import fc from 'fast-check'

const pids = fc.uniqueArray(fc.integer({ min: 1, max: 7 }), { minLength: 1, maxLength: 7 })
const memberships = fc.record({
  voters: pids,
  outgoing: fc.oneof(fc.constant([] as Pid[]), pids),
  learners: fc.constant([]),
})
const values = fc.array(fc.integer({ min: 0, max: 5 }), { minLength: 8, maxLength: 8 })

/** Counts, instead of sorting. */
function isReached({ voters, outgoing }: Voters, valueOf: (pid: Pid) => number, value: number) {
  return [voters, outgoing].every((set) => {
    const reached = set.filter((pid) => valueOf(pid) >= value).length
    return set.length === 0 || reached * 2 > set.length
  })
}

describe('a quorum', () => {
  it('has reached the largest value that a majority of each set of voters has', () => {
    fc.assert(
      fc.property(memberships, values, (membership, all) => {
        const valueOf = (pid: Pid): number => all[pid] ?? 0
        const value = quorumValue(membership, valueOf)
        expect(isReached(membership, valueOf, value)).toBe(true)
        expect(isReached(membership, valueOf, value + 1)).toBe(false)
      }),
    )
  })

  it('has voted as soon as the missing votes change nothing', () => {
    fc.assert(
      fc.property(memberships, values, (membership, all) => {
        const voteOf = (pid: Pid) => [undefined, true, false][(all[pid] ?? 0) % 3]
        const wins = (missing: boolean): boolean =>
          isReached(membership, (pid) => ((voteOf(pid) ?? missing) ? 1 : 0), 1)
        const expected = wins(false) ? 'won' : wins(true) ? 'pending' : 'lost'
        expect(voteResult(membership, voteOf)).toBe(expected)
      }),
    )
  })
})

/** Returns the items of an argument such as `cfg=(1,2)`; undefined where it is absent. */
function listOf({ args }: ScriptCase, name: string): readonly string[] | undefined {
  const found = args.find((arg) => arg.startsWith(`${name}=`))?.slice(name.length + 1)
  if (found === undefined) return undefined
  return found === 'zero' ? [] : found.replace(/[()\s]/g, '').split(',')
}

/** Draws each index with a bar as long as the number of smaller ones. */
function indexTable(voters: readonly Pid[], indexOf: (pid: Pid) => number | undefined): string {
  const count = voters.length
  if (count === 0) return '<empty majority quorum>'
  const rows = [...voters]
    .sort((a, b) => a - b)
    .map((pid) => {
      const index = indexOf(pid)
      const smaller = voters.filter((other) => (indexOf(other) ?? 0) < (index ?? 0)).length
      const bar = index === undefined ? '?'.padEnd(count + 1) : `${'x'.repeat(smaller)}>`
      return `${bar.padEnd(count + 1)} ${String(index ?? 0).padStart(5)}    (id=${pid})`
    })
  return [`${' '.repeat(count)}    idx`, ...rows, ''].join('\n')
}

const VOTES: Readonly<Record<string, boolean | undefined>> = { y: true, n: false, _: undefined }
const RESULTS = { won: 'VoteWon', lost: 'VoteLost', pending: 'VotePending' }

function run(test: ScriptCase): string {
  const voters = (listOf(test, 'cfg') ?? []).map(Number)
  const outgoing = (listOf(test, 'cfgj') ?? []).map(Number)
  const membership = { voters, outgoing, learners: [] }
  const all = [...new Set([...voters, ...outgoing])]
  if (test.command === 'vote') {
    const votes = listOf(test, 'votes') ?? []
    return RESULTS[voteResult(membership, (pid) => VOTES[votes[all.indexOf(pid)] ?? '_'])]
  }
  const indexes = (listOf(test, 'idx') ?? []).map((text) =>
    text === '_' ? undefined : Number(text),
  )
  const indexOf = (pid: Pid) => indexes[all.indexOf(pid)]
  const committed = quorumValue(membership, (pid) => indexOf(pid) ?? 0)
  return `${indexTable(all, indexOf)}${committed === Infinity ? '∞' : committed}`
}

describe(`the quorum cases of etcd's raft${MISSING_FIXTURES}`, () => {
  const cases = fixtureFiles('etcd-raft/quorum/testdata').flatMap(parseScript)

  it.skipIf(MISSING_FIXTURES !== '')('are 127, and each prints what is expected', () => {
    expect(cases).toHaveLength(127)
    const failed = cases.filter((test) => run(test) !== test.expected)
    expect(failed.map((test) => [test.line, run(test), test.expected])).toEqual([])
  })
})
