/** Slips that a user could make in the manual's three scenarios. None may pass the search. */
// @module-tag simulation
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { transformSync } from 'rolldown/utils'
import { type Scenario, explore } from 'rx-cluster/testing'
import { expect, it } from 'vitest'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'

const read = (path: string) => readFileSync(absolute(path), 'utf8')
const blocksOf = (page: string) => fencesOf(read(`docs/testing/${page}.md`)).map(({ body }) => body)
const joined = (...files: string[]) => files.join('\n').replaceAll(/^import .* from '\.\/.*$/gm, '')

/** Each without its bug. */
const SOURCES = {
  counter: `${blocksOf('searches')[0]!.split('const shrink')[0]!.replace('rx.retry(3),', '')}\nexport default counter`,
  payments: joined(...blocksOf('async-code').slice(1, 3), 'export default scenario').replace('charge(order)', 'charge(order, order)'),
  raft: joined(read('examples/raft.ts'), read('examples/raft-scenario.ts'), 'export default raftScenario(raft)'),
}
type Name = keyof typeof SOURCES

let count = 0
async function search(name: Name, find = '', replacement = '', changes: Partial<Scenario> = {}, seeds = name === 'raft' ? 2 : 10) {
  expect(SOURCES[name]).toContain(find)
  const folder = absolute(`.built/slips/${count++}`)
  mkdirSync(folder, { recursive: true })
  writeFileSync(`${folder}/${name}.js`, transformSync('a.ts', SOURCES[name].replace(find, replacement)).code)
  const { default: scenario } = await import(/* @vite-ignore */ pathToFileURL(`${folder}/${name}.js`).href)
  return explore({ scenario: { ...scenario, ...changes }, seeds, shrink: false, progress: () => {}, throwOnFailure: false })
}

it.each(Object.keys(SOURCES) as Name[])('the healthy %s has no warning and no hint', async (name) => {
  const { failure, report } = await search(name, '', '', {}, 10)
  expect([failure?.toString(), report.warnings, report.hints]).toEqual([undefined, [], []])
})

it.each<[Name, string, string, string]>([
  ['counter', "msg === 'add'", "msg === 'ad'", 'no output'],
  ['counter', '{ pid: 2,', '{ pid: 3,', 'unknown-pid message'],
  ['counter', 'commands.pipe(', 'rx.NEVER.pipe(', 'command add never taken'],
  ['counter', 'commands.pipe(', "commands.pipe(rx.filter(({ name }) => name === 'ad'),", 'no output'],
  ['counter', 'random() * 6_000', '60_000', 'command add never taken'],
  ['counter', "['added']", '[added]', 'ReferenceError in replyWith'],
  ['counter', "['added']", '[new Map()]', 'not-encodable message'],
  ['counter', 'rx.skip(3)', 'rx.count(), rx.filter((count) => count > 1)', 'counts once'],
  ['counter', 'world.check(', 'Array.of(', 'no checks'],
  ['payments', 'if (await db.has(', 'if (await db.exists(', 'TypeError in pay'],
  ['payments', 'if (await db.has(order))', 'if (db.has(order).catch(() => {}))', 'assertion'],
  ['payments', 'pay).subscribe()', 'pay)', 'pay never answered'],
  ['payments', 'request: z.number()', 'request: z.string()', 'REQUEST_INVALID in pay'],
  ['payments', 'reply: z.string()', 'reply: z.number()', 'REPLY_INVALID in pay'],
  ['payments', 'await bank.charge(order, order)', '', 'a charge'],
  ['payments', 'await bank.charge(order, order)', 'await bank.charge', 'bank never called'],
  ['payments', 'keys.add(idempotencyKey)', 'assert(keys.size < 2); keys.add(idempotencyKey)', 'AssertionError in bank.charge'],
  ['payments', "name === 'bank.charge'", "name === 'bank.chrage'", 'a charge'],
  ['raft', "'leader' in output", "'leeder' in output", 'one leader checked nothing'],
  ['raft', 'leader: mailbox.pid, term }', 'leader: mailbox.pid, term: 1 }', 'one leader'],
  ['raft', 'granted: t.boolean', 'granted: t.string', 'rejected by mailbox inbox'],
  ['raft', 'index: output.index,', 'index: 1,', 'agreement'],
])('in the %s, `%s` as `%s` fails with "%s"', async (name, find, replacement, check) => {
  expect((await search(name, find, replacement)).failure?.violation.check).toBe(check)
})

it('the manual shows the report of a typo', async () => {
  const { report } = await search('payments', 'await db.insert(', 'await db.add(', { strict: false }, 20)
  const withoutLines = (text: string) => text.replace(/\.js:\d+/, '')
  expect(withoutLines(report.text)).toContain(withoutLines(blocksOf('searches').find((block) => block.startsWith('explore: '))!))
})
