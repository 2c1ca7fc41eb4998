/** The manual's short searches try partitions and pauses, and tell a right protocol from a broken one. */
// @module-tag simulation
// As the page on protocol libraries says, this import comes before that of a library.
import { type Scenario, explore } from 'rx-cluster/testing'
import { expect, it } from 'vitest'
import { read } from '../guards/sources.ts'
import { type Edit, importSample, joined, sampleOf } from './samples.ts'

const SOURCES = {
  election: joined(
    sampleOf('README.md', '// election.ts'),
    sampleOf('docs/protocols/paxos.md', 'oneLeaderPerTerm'),
  ),
  rounds: read('examples/consensus/rounds.ts').replace('export const scenario', 'const scenario'),
  liferaft: sampleOf('docs/protocols/own-protocols.md', '// elect.mjs', '// search.mjs'),
  paxos: sampleOf('docs/protocols/paxos.md', 'function paxos', 'function randomWishes'),
  vote: joined(read('examples/searches/vote.js'), read('examples/searches/scenario.js')).replace(
    'export default',
    'const scenario =',
  ),
}
type Name = keyof typeof SOURCES

/** Searches with the page's scenario, and leaves out the page's own call of `explore`. */
async function search(name: Name, seeds: number, ...edits: readonly Edit[]) {
  const source = `${SOURCES[name].split(/^const (?:\{ failure|\{ seeds|options =)/m)[0]}\nexport { scenario }`
  const { scenario } = await importSample<{ scenario: Scenario }>(source, ...edits)
  return explore({ scenario, seeds, shrink: false, progress: () => {}, throwOnFailure: false })
}

const SAVED_VOTE: readonly Edit[] = [
  ['import { broadcast,', "import * as rx from 'rxjs'\nimport { durableState, broadcast,"],
  ['campaign: Observable<unknown>', 'campaign, disk'],
  [
    "inbox.pipe(byType('ask'), take(1))",
    `durableState(node, disk, 0).pipe(rx.switchMap((vote) => inbox.pipe(
      byType('ask'),
      rx.filter(({ pid }) => vote.value === 0 || vote.value === pid),
      rx.mergeMap((ask) => vote.save(ask.pid).pipe(map(() => ask))),
    )))`,
  ],
  ['protocol: (node)', 'protocol: (node, { disk })'],
  [': NEVER)', ': NEVER, disk)'],
]

it.each<[Name, readonly Edit[]]>([
  ['election', SAVED_VOTE],
  ['rounds', []],
  ['liferaft', [['peers: 3,', 'peers: 3, maxDown: 0,']]],
  ['paxos', []],
  ['vote', []],
])('the right %s passes, with pauses in a sixth of the seeds', async (name, edits) => {
  const { failure, report, coverage } = await search(name, 100, ...edits)
  expect(failure?.toString()).toBeUndefined()
  expect(report.hints).toEqual([])
  expect(coverage['pause']).toBeGreaterThan(100 / 6)
})

it('the search of rounds fails if the messages of later rounds are not kept', async () => {
  const { failure } = await search('rounds', 20, ['[...kept]', '[]'])
  expect(failure?.violation.check).toBe('all finish')
})

it('the search of a library fails if its glue never reports a leader', async () => {
  const { failure } = await search('liferaft', 3, ["raft.on('leader'", "raft.on('elected'"])
  expect(failure?.violation.check).toBe('one leader checked nothing')
})
