/** Runs every example, `hello` as a reader does. */
import { beforeAll, describe, expect, it } from 'vitest'
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { filesBelow } from '../guards/sources.ts'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
/** The board and the recipes for browsers and services also import zod and web frameworks. */
const FILES = filesBelow('examples', '.ts').filter(({ path }) => !/^examples\/(board\/(?!main)|browsers\/|services\/)/.test(path))

const execute = promisify(execFile)

/** Returns the lines that a program prints, sorted. */
async function linesOf(timeout: number, ...args: string[]): Promise<readonly string[]> {
  const { stdout } = await execute(process.execPath, args, { cwd: ROOT, timeout })
  return stdout.trimEnd().split('\n').toSorted()
}

/** Returns the lines that an example prints. It must be compiled: each start of tsc takes seconds. */
function outputOf(name: string): Promise<readonly string[]> {
  return linesOf(30_000, `examples/.built/examples/${name}/main.js`)
}

describe.each(FILES)('$path', ({ path, text }) => {
  it('imports only published packages and other examples', () => {
    const specifiers = [...text.matchAll(/ from '([^']+)'/g)].map(([, specifier]) => specifier)
    const allowed = /^(?:rx-cluster(?:\/raft|\/testing)?|rxjs|io-ts|node:[\w/]+|\.\.?\/[\w-]+\.ts)$/
    // The recipes for jobs and state are copied into applications, which install these two.
    const installed = /^examples\/(jobs|state)\//.test(path) ? ['zod', 'croner'] : []
    const others = specifiers.filter((specifier = '') => !allowed.test(specifier) && !installed.includes(specifier))
    expect(others).toEqual([])
  })
})

describe('npm run example', () => {
  let hello: readonly string[] = []
  // Compiles all examples.
  beforeAll(async () => {
    hello = await linesOf(50_000, 'examples/run.js', 'hello')
  })

  it('lists the examples, whose names are released', async () => {
    const { stdout } = await execute(process.execPath, ['examples/run.js'], { cwd: ROOT })
    const names = [...stdout.matchAll(/^ {2}([\w-]+) {2}/gm)].map(([, name]) => name)
    expect(names).toEqual([
      'board',
      'changing-members',
      'chat',
      'consensus',
      'fenced-lock',
      'hello',
      'leader-election',
      'membership',
      'one-job',
      'own-state-machine',
      'quorum',
      'raft-processes',
      'replicated-counter',
      'request-and-reply',
      'service-registry',
      'shared-settings',
      'worker-pool',
    ])
  })

  it('exits with 2 for an unknown example', async () => {
    const execution = execute(process.execPath, ['examples/run.js', 'nothing'], { cwd: ROOT })
    await expect(execution).rejects.toMatchObject({
      code: 2,
      stderr: expect.stringContaining('hello'),
    })
  })

  it('hello: each of three processes receives two messages', () => {
    const output = hello.map((line) => line.replace(/ process \d+$/, ''))
    expect(output).toEqual([
      'node 1 received from 2: hello from',
      'node 1 received from 3: hello from',
      'node 2 received from 1: hello from',
      'node 2 received from 3: hello from',
      'node 3 received from 1: hello from',
      'node 3 received from 2: hello from',
    ])
  })

  it('request-and-reply: a reply, or the reason why there is none', async () => {
    expect(await outputOf('request-and-reply')).toEqual([
      'apple: node 2 replied: 3',
      'invalid request: no reply from peer 2 within 2000 ms: ' +
        'the request was delivered, but the handler is missing or slow: ' +
        'check that the peer has one, and subscribes to it',
      'moon: node 2 replied: not for sale',
      expect.stringMatching(/^unknown peer: .*unknown-pid/),
    ])
  })

  it('chat: users greet the others in their own room', async () => {
    expect(await outputOf('chat')).toEqual([
      '[ann in lobby] bob: hello, ann',
      '[bob in lobby] ann: hello, bob',
      '[cat in games] dan: hello, cat',
      '[dan in games] cat: hello, dan',
    ])
  })

  it('worker-pool: slow and failing jobs, and a rolling restart that loses none', async () => {
    const lines = await outputOf('worker-pool')
    expect(lines.filter((line) => line.endsWith('%'))).toEqual(['1 %', '2 %', '3 %'])
    expect(lines).toContainEqual(expect.stringMatching(/^[1-9]\d* jobs during 2 restarts, and 0 lost$/))
    expect(lines).toContainEqual(expect.stringMatching(/^[1-9]\d* quick, [1-9]\d* slow and [1-9]/))
  })

  it('raft-processes: three processes apply the same entries through kills', async () => {
    const lines = await linesOf(55_000, 'examples/.built/examples/raft-processes/main.js', '6000')
    expect(lines.filter((line) => line.includes('killing node'))).toHaveLength(5)
    expect(lines).toContain('all nodes have applied the same 6000 entries')
  })

  it('consensus: three processes agree, and are bound by that after they were killed', async () => {
    const lines = await linesOf(55_000, 'examples/.built/examples/consensus/main.js')
    const [commit1, commit2, terms1, terms2, paxos1, paxos2] = lines.map((line) =>
      JSON.parse(line.slice(line.indexOf('['))),
    )
    expect([...commit1, ...commit2]).toEqual(Array(6).fill(commit1[0]))
    expect(commit1[0]).toMatch(/^(commit|abort)$/)
    expect([...paxos1, ...paxos2]).toEqual(Array(6).fill(paxos1[0]))
    expect(paxos1[0]).toMatch(/^first wish/)
    const [before, after] = [terms1, terms2].map((all) => all.map(({ term }: { term: number }) => term))
    expect(Math.min(...after)).toBeGreaterThan(Math.max(...before))
  })

  it('quorum: three of five nodes are enough, two are not', async () => {
    expect(await outputOf('quorum')).toEqual([
      'four of five nodes run: stored by this node and 2 others',
      'two of five nodes run: not stored, too few answers: got 1 (from node 2); nodes 3, 4, 5 did not answer',
    ])
  })

  it('membership: a peer is added, moves, and is removed', async () => {
    expect(await outputOf('membership')).toEqual([
      'goodbye → unknown-pid',
      'node 1 received: hello',
      'node 2 is down',
      'node 2 is not a member',
      'node 2 is not a member',
      'node 2 is up',
      'node 2 is up',
      'node 2 received at its new address: queued while down',
    ])
  })

  it('service-registry: services are there while they live', async () => {
    expect(await outputOf('service-registry')).toEqual([
      'services/api is gone',
      'services/api is up',
      'services/files is up',
    ])
  })

  it('one-job: one node has it at a time, and another one after it', async () => {
    const lines = await outputOf('one-job')
    const owners = new Set(lines.map((line) => line.split(':')[0]))
    expect(owners.size).toBe(2)
    expect(lines.map((line) => line.split(': ')[1]).toSorted()).toEqual([
      'step 0',
      'step 0',
      'step 1',
      'step 1',
      'step 2',
    ])
  })

  it('fenced-lock: who has lost the lock is refused', async () => {
    expect(await outputOf('fenced-lock')).toEqual([
      'printed: another document',
      'printed: first page',
      'refused: second page',
    ])
  })

  it('shared-settings: no change is lost, and all nodes have them', async () => {
    expect(await outputOf('shared-settings')).toEqual(
      [1, 2, 3].map((pid) => `node ${pid} has 3 workers`),
    )
  })

  it('own-state-machine: one of two buyers has the seat, and all know who', async () => {
    expect(await outputOf('own-state-machine')).toEqual([
      'both offices know who: true',
      'exactly one buyer has it: true',
    ])
  })

  it('changing-members: the new member has the count, and the group goes on without the first', async () => {
    expect(await outputOf('changing-members')).toEqual([
      'members: 2, 3, 4',
      'node 4 has counted to 101',
    ])
  })

  it('replicated-counter: the count survives the end of all processes', async () => {
    expect(await outputOf('replicated-counter')).toEqual([
      'first start: counted to 300',
      'second start: counted to 600',
    ])
  })

  it('leader-election: after its leader is killed, the two other nodes agree on another', async () => {
    const lines = await outputOf('leader-election')
    const killed = lines.flatMap((line) => /^node (\d) is killed$/.exec(line)?.[1] ?? [])
    expect(new Set(killed).size).toBe(2)
    const leaderships = lines.flatMap(
      (line) => /in term (\d+) node (\d) leads$/.exec(line)?.[0] ?? [],
    )
    const terms = new Set(leaderships.map((leadership) => leadership.split(' ')[2]))
    // All lines of a term name the same leader.
    expect(new Set(leaderships).size).toBe(terms.size)
  })
})
