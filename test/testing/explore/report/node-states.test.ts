/** What the page of a failure knows of each node's state. */
import { crc32 } from 'node:zlib'
import { Subject } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { durableLog, durableState } from '../../../../src/index.ts'
import { NodeStates } from '../../../../src/testing/explore/run/node-states.ts'
import { runPlan } from '../run-plan.ts'
import type { Scenario } from '../../../../src/testing/explore/scenario.ts'
import type { SimWorld } from '../../../../src/testing/simulation/sim-world.ts'
import { planOf } from '../events.ts'

function changesOf(protocol: Scenario['protocol'], parts = '') {
  const states = new NodeStates()
  runPlan({ peers: 1, untilMs: 100, protocol }, planOf(`peers 1; until 100; ${parts}`), { states })
  return states.changes
}

describe('a reported state', () => {
  it('is noted when it changes, just after the output that follows, and goes with its process', () => {
    const protocol: Scenario['protocol'] = (_, { report, output }, commands) => {
      let count = 0
      report(() => ({ count }))
      return commands.subscribe(({ name }) => name === 'add' && (count++, output('a'), output('b')))
    }
    expect(changesOf(protocol, '10 command 1 idle; 20 command 1 add; 30 command 1 idle; 40 crash 1')).toEqual([
      { position: 0, atMs: 0, pid: 1, part: 'reported', value: { count: 0 } },
      { position: 1, atMs: 20, pid: 1, part: 'reported', value: { count: 1 } },
      { position: 4, atMs: 40, pid: 1, part: 'reported', value: undefined },
    ])
  })

  it.each([
    [{ big: 1n }, { big: { $bigint: '1' } }],
    [() => JSON.parse(''), expect.stringMatching(/^cannot be shown: SyntaxError/)],
  ])('such as %o is written as JSON, or says why it cannot', (state, value) => {
    expect(changesOf((_, { report }) => report(state))).toMatchObject([{ value }])
  })
})

it('reads a durable state and a durable log', () => {
  const changes = changesOf((node, { disk }) => {
    durableState(node, disk, { count: 0 }).subscribe((state) => state.save({ count: 1 }))
    durableLog<string>(node, disk).subscribe((log) => log.append(['a', 'b']))
  })
  expect(Object.fromEntries(changes.map(({ part, value }) => [part, value]))).toEqual({
    'protocol.state': { count: 1 },
    'protocol.log': { 1: 'a', 2: 'b' },
  })
})

it('shows the storage, the whole writes of a log, and the size of other files', () => {
  const heads = '"durableBytes"'.padEnd(8_192)
  const sum = (text: string) => `=${crc32(text).toString(16).padStart(8, '0')}`
  const files = {
    'a.log': `${heads}+1\n+2\n+3\n${sum('+1\n+2\n+3\n')}\n<2\n${sum('+1\n+2\n+3\n<2\n')}\n+"torn"\n`,
    'plain.log': 'text',
    'torn.state': '{"val',
    'next.state.new': '{"value":1}',
    empty: '',
  }
  const states = new NodeStates()
  const world = {
    pids: [1, 2],
    nowMs: 0,
    trace: new Subject(),
    always: (_: string, look: () => boolean) => expect(look()).toBe(true),
    durableFiles: (pid: number) => new Map(pid === 1 ? Object.entries(files).map(([name, text]) => [name, Buffer.from(text)] as const) : []),
    cluster: { storages: new Map([[1, new Map()], [2, new Map([['term', 3]])]]), instances: new Map() },
  }
  states.observe(world as unknown as SimWorld, () => 0)
  expect(states.changes.map(({ pid, part, value }) => [pid, part, value])).toEqual([
    [1, 'a.log', { 2: 2, 3: 3 }],
    [1, 'plain.log', '4 bytes'],
    [1, 'torn.state', '5 bytes that cannot be read'],
    [2, 'storage', { term: 3 }],
  ])
})
