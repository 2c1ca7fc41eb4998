/** Each test and check that the manual offers for copying passes as printed, and fails on a broken protocol. */
// @module-tag simulation
import { readFileSync } from 'node:fs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { absolute } from './documents.ts'
import { type Edit, importSample, joined, sampleOf } from './samples.ts'

const read = (path: string) => readFileSync(absolute(path), 'utf8')
const MARBLES = 'docs/testing/marbles.md'
const SIMULATION = 'docs/testing/simulator.md'

/** Takes the place of a test runner. */
const RUNNER = `import { expect, onTestFinished } from 'vitest'
  export const tests = []
  const it = (_title, body) => tests.push(body)
  const test = it`

/** Runs a program or a test file, and returns the lines that it prints. */
async function run(source: string, ...edits: readonly Edit[]): Promise<string> {
  const log = vi.spyOn(console, 'log').mockImplementation(() => {})
  onTestFinished(() => log.mockRestore())
  const module = source.replace(/^import .* from '(vitest|node:test)'$/m, RUNNER)
  const { tests = [] } = await importSample<{ tests?: (() => unknown)[] }>(module, ...edits)
  for (const body of tests) await body()
  return log.mock.calls.join('\n')
}

interface Sample {
  readonly name: string
  readonly source: string
  /** By the name of each bug, its edit and a part of the failure's message. */
  readonly bugs: Record<string, readonly [...Edit, RegExp]>
}

const SAMPLES: readonly Sample[] = [
  {
    name: "the README's marble test",
    source: sampleOf('README.md', '// election.ts', '// election.test.ts'),
    bugs: {
      'a node votes twice': ["byType('ask'), take(1)", "byType('ask')", /deep-equal/],
      'nobody votes': ["byType('ask'), take(1)", "byType('ask'), take(0)", /deep-equal/],
    },
  },
  {
    name: 'the marble test of a sum',
    source: sampleOf(MARBLES, 'a sum survives'),
    bugs: {
      'the sum is kept in memory': [
        'rx.concatMap(({ args }) => sum.save(sum.value + args))',
        'rx.scan((total, { args }) => total + args, 0)',
        /expectOutput/,
      ],
    },
  },
  {
    name: 'the marble test of a feed',
    source: sampleOf(MARBLES, 'a feed fails'),
    bugs: { 'the feed does not retry': ['.pipe(again)', '', /-a-b--a-b-c/] },
  },
  {
    name: 'the marble test of a request',
    source: sampleOf(MARBLES, 'a request is answered'),
    bugs: { 'the timeout is ignored': ['{ timeoutMs }', '{}', /deeply equal/] },
  },
  {
    name: 'the marble test of a heartbeat',
    source: sampleOf(MARBLES, 'function heardFrom'),
    bugs: {
      'the heartbeat outlives its subscriber': [
        'merge(beating, ',
        'merge(rx.defer(() => (beating.pipe(rx.takeUntil(rx.timer(20))).subscribe(), [])), ',
        /deeply equal/,
      ],
    },
  },
  {
    name: 'the marble test of a lease',
    source: sampleOf('docs/protocols/own-protocols.md', 'const holder'),
    bugs: {
      'a timer ends the lease': [
        "node.inbox.pipe(rx.map(() => (performance.now() < endMs ? 'served' : 'refused')))",
        `rx.timer(300).pipe(rx.map(() => 'refused'), rx.startWith('served'),
          rx.switchMap((answer) => node.inbox.pipe(rx.map(() => answer))))`,
        /refused/,
      ],
    },
  },
  {
    name: 'the marble test of the first simulation',
    source: sampleOf('docs/testing/first-simulation.md', 'replies across a partition'),
    bugs: {
      'a node replies twice': [
        'node.inbox.pipe(replyWith',
        'node.inbox.pipe(rx.mergeMap((one) => [one, one]), replyWith',
        /expectInbox/,
      ],
    },
  },
  {
    name: 'the assertion of the first simulation',
    source: sampleOf(
      'docs/testing/first-simulation.md',
      'const shop',
      'function countCharges',
      'const outage',
      'const fixedShop',
    ),
    bugs: { 'each retry is a new request': [', retry: 5 })', ' }).pipe(retry(5))', /3 !== 1/] },
  },
  {
    name: 'the marble test of Paxos',
    source: sampleOf('docs/protocols/paxos.md', 'function paxos', 'as drawn'),
    bugs: { 'a proposer ignores the votes': ['vote ? vote.value : wish', 'wish', /coffee/] },
  },
  {
    name: 'the marble test of the board',
    source: sampleOf(
      'docs/services/first-service.md',
      'const Chat',
      'function visitsOf',
      'a late visitor',
    )
      // Both files import these.
      .replace("import { type ClusterNode, publish } from 'rx-cluster'", '')
      .replace("import { filter, map } from 'rxjs'", "import { filter } from 'rxjs'"),
    bugs: { 'the chat retains nothing': [', retain: 100', '', /\(ab\)/] },
  },
  {
    name: 'the plain unit test',
    source: sampleOf('docs/running/developing.md', 'the shop names a price').replace(
      'inproc://test-',
      () => 'inproc://test-${import.meta.url.split("/").at(-2)}-',
    ),
    bugs: { 'the price is wrong': ['msg.length', 'msg.length + 1', /expected 5 to be 4/] },
  },
  {
    name: 'the test of SQL behind a fake',
    source: sampleOf('docs/testing/async-code.md', '// jobs.test.js'),
    bugs: {
      'a restarted consumer does not listen': [
        'const protocol = async () => {',
        'let starts = 0\nconst protocol = async () => {\nif (starts++ > 0) return',
        /deep-equal/,
      ],
    },
  },
  {
    name: "the reference's eventually",
    source: sampleOf(SIMULATION, 'it arrives'),
    bugs: { 'the partition lasts': ["world.inject('heal')", '', /it arrives/] },
  },
  {
    name: "the reference's count of starts",
    source: sampleOf(SIMULATION, "'starts'"),
    bugs: {
      'the count is in memory': ['{ storage })', '_, __, storage = new Map())', /expectOutput/],
    },
  },
  {
    name: "the reference's expectations",
    source: sampleOf(SIMULATION, 'expectDead'),
    bugs: { 'a letter comes twice': ["'a---b'", "'a---b 500ms b'", /expectInbox/] },
  },
  {
    name: "the reference's checks",
    source: sampleOf(SIMULATION, 'no dead letters'),
    bugs: {
      'nothing is sent': ["world.sends(1, 'abc')", '', /a delivery/],
      'a message goes to a stranger': [
        "world.sends(1, 'abc')",
        `world.node(1).deadLetters.subscribe()
        world.sends(1, 'ab', { a: { pid: 2, msg: 'a' }, b: { pid: 3, msg: 'b' } })`,
        /no dead letters/,
      ],
    },
  },
]

describe.each(SAMPLES)('$name', ({ source: printed, bugs }) => {
  const source = printed.includes('import * as rx')
    ? printed
    : `import * as rx from 'rxjs'\n${printed}`

  it('passes as printed', () => run(source))

  it.each(Object.entries(bugs))('fails if %s', async (_bug, [find, replacement, message]) => {
    expect(source).toContain(find)
    await expect(run(source, [find, replacement])).rejects.toThrow(message)
  })
})

it('the search of a replicated log fails if a leader commits what a minority has', async () => {
  const source = joined(
    "import { explore, registerWorkload } from 'rx-cluster/testing'",
    read('examples/raft.ts'),
    sampleOf('docs/testing/searches.md', 'registerWorkload({'),
  )
  const oneSeed: Edit = ['seeds: 50', 'firstSeed: 7, seeds: 1, shrink: false, progress: () => {}']
  await run(source, oneSeed)
  const minority: Edit = ['rx.map(indexOfMajority)', 'rx.map((all) => Math.max(...all))']
  await expect(run(source, oneSeed, minority)).rejects.toThrow('agreement: at index')
})

it("the page's operator lets deepStrictEqual compare peers", async () => {
  const [operator] = /(?<=`)map\(\(peers\).*?(?=`)/.exec(read(MARBLES))!
  const source = `import { deepStrictEqual } from 'node:assert'
    import { testNodes } from 'rx-cluster/testing'
    import { map } from 'rxjs'
    import { TestScheduler } from 'rxjs/testing'
    const scheduler = new TestScheduler(deepStrictEqual)
    scheduler.run(({ expectObservable }) => {
      const [one] = testNodes(scheduler, 3)
      expectObservable(one.peers.pipe(${operator})).toBe('a', { a: [2, 3] })
    })`
  await run(source)
  await expect(run(source, ['scheduler, 3', 'scheduler, 2'])).rejects.toThrow('deep-equal')
})

it('Figure 8 is not as drawn without the commit rule', async () => {
  const source = joined(
    read('examples/raft.ts'),
    sampleOf('docs/protocols/raft-as-streams.md', 'runMarbleTests('),
  )
  const drawing = run(
    source,
    ['node_modules/rx-cluster/', ''],
    ["writeFileSync('figure-8.svg', renderSvg(located.test))", ''],
    ['rx.filter((index) => termAt(index) === term),', ''],
  )
  await expect(drawing).rejects.toThrow(/output1 .*x/)
})
