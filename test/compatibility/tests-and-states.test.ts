/** State files, saved plans and marble tests of b3f46108 mean what they meant. */
import { cpSync, readFileSync } from 'node:fs'
import { NEVER, firstValueFrom } from 'rxjs'
import { expect, it } from 'vitest'
import { tempFolder } from '../../harness/temp-folder.js'
import * as library from '../../src/index.ts'
import * as testing from '../../src/testing.ts'
import { COMMANDS } from '../testing/marbles/commands/registry.ts'
import { VALUES, fixture } from './fixtures.ts'
import { scenariosOf, verdictOf } from './fixtures/scenarios.js'

const read = (name: string) => readFileSync(fixture(`b3f46108/${name}`), 'utf8')

it.each([
  ['protocol', VALUES],
  ['votes', { term: 2n ** 60n }],
])('reads the state file "%s"', async (name, value) => {
  const folder = tempFolder()
  cpSync(fixture('b3f46108/states'), folder, { recursive: true })
  const opened = library.durableState<unknown>({ pid: 1, closed: NEVER }, folder, null, { name })
  expect((await firstValueFrom(opened)).value).toEqual(value)
})

const plans = read('plans.jsonl').trim().split('\n').map((line) => JSON.parse(line))

it.each(plans)('gives the saved plan %# of $scenario its verdicts', ({ scenario, plan, faulty, correct }) => {
  const protocols = scenariosOf(library, testing)[scenario as 'election' | 'register']
  expect(verdictOf(testing, plan, protocols.faulty)).toEqual(faulty)
  expect(verdictOf(testing, plan, protocols.correct)).toEqual(correct)
})

it('passes the marble tests', () => {
  const results = testing.runMarbleTests(read('marbles.txt'), 'marbles.txt', COMMANDS)
  expect(results.length).toBeGreaterThan(2)
  expect(results.flatMap(({ difference }) => difference ?? [])).toEqual([])
})
