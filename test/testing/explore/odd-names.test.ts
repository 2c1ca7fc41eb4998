/** Users' names and texts in a replay line, a failure and a warning. */
import { filter, map } from 'rxjs'
import { expect, it } from 'vitest'
import { systemEnvironment } from '../../../src/common/runtime/system.ts'
import { type Scenario, explore, parsePlan, renderPlan, replay } from '../../../src/testing.ts'
import { checkPlan } from '../../../src/testing/explore/search/check-scenario.ts'
import { takeUnexpectedWarnings } from '../../support/warnings.ts'
import { planOf } from './events.ts'

const FORGED = 'a\u001b[2J\nforged'
const scenarioOf = (name: string, atMs = 20): Scenario => ({
  peers: 1,
  untilMs: 100,
  faults: false,
  commands: () => [{ atMs, pid: 1, name, args: name }],
  protocol: (_node, _local, commands) =>
    commands.pipe(filter((one) => one.name === name && one.args === name)),
  checks: (world) =>
    world.check(name || 'empty', (trace) =>
      trace.pipe(
        filter(({ type }) => type === 'output'),
        map(() => `got ${name}`),
      ),
    ),
})
const search = (scenario: Scenario) =>
  explore({ scenario, seeds: 1, shrink: false, progress: () => {}, throwOnFailure: false })

it.each<[string, number?]>([
  ['[Cart] Add'],
  ['add 5'],
  ['a;b'],
  [''],
  ['"a"'],
  ["it's \\"],
  ['a\u2028b'],
  [FORGED],
  ['add', 1e-7],
])('the printed line replays the command %j', async (name, atMs) => {
  const scenario = scenarioOf(name, atMs)
  const { failure } = await search(scenario)
  expect(() => new Function('replay', 'scenario', failure!.replay)(replay, scenario)).toThrow(
    expect.objectContaining({ violation: failure!.violation }),
  )
})

it('a plan may contain no-break spaces, which its strings keep', () => {
  const line = 'seed 1; peers 3; until 900; healed 500; down 3; delay 1..5ms; drift 1,1,1; 5 cut 1>2; 6 drop next vote 1>2; 7 command 1 "x {"k": "a_b"}; 8 command 2: "c_d" [1, 2]'
  const plan = parsePlan(line.replaceAll(/[ _]/g, '\u00A0'))
  expect(plan).toEqual(parsePlan(line.replaceAll('_', '\u00A0')))
  expect(plan.commands).toMatchObject([{ name: '"x', args: { k: 'a\u00A0b' } }, { name: 'c\u00A0d', args: [1, 2] }])
})

it('quotes belong to a name, unless a colon precedes them', () => {
  expect(planOf('1 command 1 "a" 5; 1 command 1: "a" 5').commands).toMatchObject([
    { name: '"a"', args: 5 },
    { name: 'a', args: 5 },
  ])
  expect(() => planOf('1 command 1 "a b"')).toThrow('command 1: "add item"')
})

it.each(['api.GET /cart', 'store.[Cart]Add', 'db.a;b', 'db[0].get', 'db.a\\u0041'])(
  'a line can have a fault on the method %s',
  (name) => {
    const plan = {
      ...planOf(),
      faults: [{ atMs: 1, fault: { type: 'call', action: 'fail', leg: 'call', name } as const }],
    }
    checkPlan(plan)
    expect(parsePlan(renderPlan(plan))).toEqual(plan)
  },
)

it('a failure, a report and a warning have no escape, and a name forges no line', async () => {
  const scenario = scenarioOf(FORGED)
  const { failure, report } = await search(scenario)
  const line = renderPlan(failure!.plan)
  const head = 'a\\u001b[2J\\nforged: got a\\u001b[2J\nforged'
  expect(() => replay(line, scenario)).toThrow(head)
  expect(`${failure}`).toContain(head)
  replay(line, { ...scenarioOf('other'), strict: false })
  const [warning] = takeUnexpectedWarnings()
  for (const text of [`${failure}`, report.text, warning]) {
    expect(text).toContain('a\\u001b[2J\\nforged')
    expect(text).not.toContain('\u001b')
    expect(text!.replace(head, '')).not.toMatch(/^forged/m)
  }
})

it('a test finds its own text in an error, with its lines and tabs', async () => {
  const text = 'two leaders:\n1\tterm 4\r\n2\tterm 4'
  const scenario = scenarioOf(text)
  const { failure } = await search(scenario)
  expect(`${failure}`).toContain(`got ${text}`)
  expect(() => replay(renderPlan(failure!.plan), scenario)).toThrow(`got ${text}`)
  const checks = () => {
    throw new Error(`${text}\r!`)
  }
  await expect(search({ ...scenario, checks })).rejects.toThrow(`${text}\\r!`)
})

it('any warning is escaped, loses its colours, and keeps a stack readable', () => {
  systemEnvironment.warn!(`\u001b[31m${FORGED}\r\n    at main`)
  expect(takeUnexpectedWarnings()).toEqual(['a\\u001b[2J\n  forged\\r\n      at main'])
})
