/** `explore` refuses what it does not understand, and loses neither failure nor seed. */
import { describe, expect, it } from 'vitest'
import { filter, map, mergeMap, of, timer } from 'rxjs'
import { ClusterError } from '../../../src/common/model/cluster-error.ts'
import type { ChaosOptions } from '../../../src/testing/explore/faults/chaos-options.ts'
import { type ExploreOptions, explore } from '../../../src/testing/explore/explore.ts'
import type { Scenario } from '../../../src/testing/explore/scenario.ts'
import { chaos } from '../../../src/testing/explore/faults/chaos.ts'
import { outputs } from '../../scenarios/planted/outputs.ts'
import { replay } from '../../../src/testing/explore/replay.ts'
import { messageName } from '../../../src/testing/simulation/envelopes/message-name.ts'
import { parseNetwork } from '../../../src/testing/simulation/faults/parse-network.ts'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'

const quiet: Scenario = { peers: 2, untilMs: 100, protocol: () => undefined }

async function refusal(options: object): Promise<string> {
  try {
    await explore({ seeds: 5, progress: false, ...options } as ExploreOptions)
    return 'nothing was refused'
  } catch (error) {
    if (error instanceof ClusterError) return `${error.code}: ${error.message}`
    throw error
  }
}

describe('explore refuses', () => {
  it.each<[object, string]>([
    [{}, 'INVALID_ARGUMENT: explore: scenario: expected a scenario with a protocol, or the URL'],
    [{ scenario: './trials.js' }, 'scenario: expected a scenario with a protocol, or the URL'],
    [{ scenario: quiet, seeds: 0 }, 'seeds: expected an integer of at least 1'],
    [{ scenario: quiet, seed: 5 }, '(did you mean seeds?)'],
    [{ scenario: quiet, nodes: 3 }, 'nodes: unknown option, got 3: set peers in the scenario'],
    [{ scenario: quiet, peers: 3 }, 'peers: unknown option, got 3: set peers in the scenario'],
    [{ scenario: quiet, shrink: { run: 5 } }, 'explore: shrink: run: unknown option'],
    [{ scenario: { ...quiet, peers: 0 } }, 'explore: scenario: peers: expected a node count'],
    [{ scenario: { ...quiet, peers: [3, 2] } }, 'scenario: peers: expected a node count'],
    [
      { scenario: { ...quiet, protocl: 1 } },
      'protocl: unknown option, got 1 (did you mean',
    ],
    [{ scenario: { ...quiet, async: true, fakeFaults: ['fail', 'drop'] } }, 'fakeFaults: expected true, false, or a list of fail, '],
    [{ scenario: { ...quiet, untilMs: undefined } }, 'scenario: untilMs: expected a number'],
    [{ scenario: { ...quiet, limits: { bufSiz: 1 } } }, 'limits.bufSiz: unknown key'],
    [
      { scenario: { ...quiet, conditions: { drop: 3 } } },
      'conditions: drop: expected a probability',
    ],
    [
      { scenario: { ...quiet, faults: { kinds: ['los'] } } },
      'scenario.faults: kinds: expected a list',
    ],
    [
      { scenario: { ...quiet, faults: { every: 5 } } },
      'scenario.faults: every: unknown option',
    ],
    [
      { scenario: { ...quiet, commands: () => [{ atMs: 1, pid: 3, name: 'go' }] } },
      'PLAN_INVALID: at 1 ms: command 3 go: there is no node 3: the nodes are 1, 2 (with seed 1; ',
    ],
  ])('%j', async (options, message) => {
    expect(await refusal(options)).toContain(message)
  })

  it('options of chaos that it does not know', () => {
    const options = { peers: 2, untilMs: 100, evryMs: 5 } as ChaosOptions
    expect(() => chaos(seededRandom(1), options)).toThrow('(did you mean everyMs?)')
  })

  it.each([
    ['seed x', 'PLAN_INVALID'],
    ['seed 1; peers 0; until 9', 'PLAN_INVALID'],
    ['seed 1; peers 2; until 9; drift 1,0', 'PLAN_INVALID'],
    ['seed 1; peers 2; until 9; 5 command 3 go', 'PLAN_INVALID'],
    ['seed 1; peers 2; until 9; 5 crash 3', 'FAULT_INVALID'],
    ['seed 1; peers 2; until 9; 5 explode', 'FAULT_INVALID'],
  ])('to replay %j: %s', (line, code) => {
    expect(() => replay(line, quiet)).toThrow(expect.objectContaining({ code }) as Error)
  })
})

/** Each node starts and ends works; from the sixth second on, one of them takes too long. */
const works: Scenario = {
  peers: 2,
  untilMs: 10_000,
  protocol: (node) =>
    timer(500, 500).pipe(
      mergeMap((id) => {
        const slow = node.pid === 2 && id > 10 ? 200 : 20
        const ends = timer(slow).pipe(map(() => ({ end: id, pid: node.pid })))
        return of(of({ start: id, pid: node.pid }), ends).pipe(mergeMap((each) => each))
      }),
    ),
}

type Work = { readonly pid: number; readonly start?: number; readonly end?: number }

describe('a check that throws', () => {
  const stateful = (world: Parameters<NonNullable<Scenario['checks']>>[0]): void =>
    world.check('is fast', (trace) => {
      const began = new Map<string, number>()
      return trace.pipe(
        outputs<Work>(),
        filter(({ atMs, value: { pid, start, end } }) => {
          if (start !== undefined) began.set(`${pid} ${start}`, atMs)
          // Throws where the output of the start is hidden.
          else
            return atMs - (began.get(`${pid} ${end}`) as { at?: number } & number).valueOf() > 100
          return false
        }),
        map(() => 'too slow'),
      )
    })

  it('while a failure is shrunk loses neither the failure nor its seed', { tags: 'slow' }, async () => {
    const scenario = { ...works, checks: stateful }
    const { failure } = await explore({ scenario, shrink: { runs: 60 }, progress: false, throwOnFailure: false })
    expect(failure).toMatchObject({ violation: { check: 'is fast' } })
    const line = /'(.*)'/.exec(failure?.replay ?? '')?.[1] ?? ''
    expect(() => replay(line, scenario)).toThrow('is fast: too slow')
  })

  it('in the run itself is an error with the moment, the seed and the plan', async () => {
    const checks: Scenario['checks'] = (world) =>
      world.always('is early', () => {
        if (world.nowMs >= 70) throw new TypeError('broken')
        return true
      })
    const conditions = { delay: { kind: 'fixed', ms: 1 } } as const
    const scenario: Scenario = { ...quiet, faults: false, conditions, checks }
    expect(await refusal({ scenario, firstSeed: 4 })).toMatch(
      /^CHECK_FAILED: broken \(at \d+ ms, seed 4\) \(strictness\.test\.ts:\d+\) \(with seed 4; peers 2; until 100; healed \d+\)$/,
    )
    const failed = explore({ scenario, progress: false, throwOnFailure: false })
    await expect(failed).rejects.toMatchObject({ cause: expect.any(TypeError) as unknown })
  })
})

const LONG = 'x'.repeat(100_000)
const PLAN = 'seed 1; peers 2; until 9; '

it.each(
  Object.entries({
    'a part': () => replay(PLAN + LONG, quiet),
    'a delay': () => replay(`${PLAN}delay ${LONG}`, quiet),
    'a fault': () => replay(`${PLAN}1 ${LONG}`, quiet),
    'a partition': () => replay(`${PLAN}1 partition ${'1,'.repeat(50_000)}2`, quiet),
    'the JSON of a command': () => replay(`${PLAN}1 command 1 a ${LONG}`, quiet),
    'a command for no node': () => replay(`${PLAN}1 command 7 ${LONG}`, quiet),
    'a letter in a lane': () => parseNetwork(LONG),
    'a sign in a lane': () => parseNetwork(`?${LONG}`),
  }),
)('quotes only the beginning of %s that is long and invalid', (_, parse) => {
  expect(parse).toThrow(/^[^]{1,300}…[^]{1,1500}$/)
})

it('names a message whose type has a space after its keys', () => {
  expect(messageName({ msg: { type: 'vote request', term: 1 } })).toBe('type,term')
})
