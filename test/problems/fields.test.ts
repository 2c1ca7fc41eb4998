/** What a program can read from a problem without its sentence. */
import { readFileSync, readdirSync } from 'node:fs'
import { EMPTY, NEVER, catchError, interval, map, mergeMap, throwError, timer } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../src/index.ts'
import { ProblemLog } from '../../src/problems/problem-log.ts'
import { REPLICA_STATES, REPLICA_WARNINGS } from '../../src/raft/replication/admin/report.ts'
import { simulate } from '../../src/testing.ts'
import { Work, cluster } from '../services/flow/cluster.ts'
import { groupProblems } from './worded.ts'

const noDatabase = Object.assign(new Error('down'), { code: 'NO_DATABASE' })

it.each([
  ['calls-slow', 'slow', () => timer(1_500).pipe(map(() => 1))],
  ['calls-slow', 'stuck', () => NEVER],
  ['calls-failing', 'NO_DATABASE', () => throwError(() => noDatabase)],
])('names the service and its node in %s, with the cause %s', (type, cause, work) => {
  cluster((on, world) => {
    on(2, (node) => rx.handle(node, Work, work, { offer: true }))
    const call = (node: rx.ClusterNode) => rx.request(node, 2, Work, 1, { timeoutMs: 60_000 }).pipe(catchError(() => EMPTY))
    on(1, (node) => interval(500).pipe(mergeMap(() => call(node))))
    const seen = Array.from({ length: 12 }, () => (world.run(1_000), world.as(2, (node) => rx.health(node).problems)))
    expect(seen.at(-1)).toMatchObject([{ type, cause, subject: Work.name, pids: [2] }])
  })
})

it('tells two nodes that are down apart', () => {
  simulate({ peers: 4, connected: true }, (world) => {
    for (const pid of [2, 3]) world.crash(pid)
    world.run(12_000)
    expect(rx.health(world.node(1)).problems).toMatchObject([2, 3].map((pid) => ({ type: 'node-down', pids: [pid], cause: 'down' })))
  })
})

it.each([
  ['cut-off', [1, 2, 3]],
  ['starting', []],
])('does not speak for its group if only a %s replica reports', (state, voters) => {
  const status = { replicas: [{ group: 's', state, role: 'follower', term: 2, commitIndex: 0, voters }] } as never
  const nodes = [{ pid: 1, state: 'up', status } as const, ...[2, 3].map((pid) => ({ pid, state: 'not opted in' }) as const)]
  const text = 'On node 1, the group “s” has not heard from a leader, so it cannot accept writes there.'
  expect(groupProblems(nodes)).toMatchObject([{ type: 'no-leader', about: 's', cause: 'unheard', text }])
})

it('times a recurring problem by its returns, not by the age that its rule gives', () => {
  const log = new ProblemLog()
  for (const ageMs of [0, 60_000, 120_000]) {
    log.update([], ageMs)
    log.update([{ type: 'members-missing', tone: 'bad', pids: [1], ageMs, text: 'Missing.' }], ageMs)
  }
  expect(log.present[0]?.text).toBe('Missing. This comes and goes: 3 times in 2 min.')
})

it('lists every type in the table of the manual', () => {
  const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
  const rules = readdirSync(new URL('../../src/problems/rules', import.meta.url)).map((name) => read(`src/problems/rules/${name}`)).join('')
  const literal = [...rules.matchAll(/(?:\btype(?::| =) |found\()'([\w-]+)'|^  '?([\w-]+)'?: \{ tone/gm)].map(([, type, tally]) => type ?? tally)
  const ofCalls = new Set(['failing', 'slow', 'waiting', 'stuck'])
  const types = [...literal.map((one) => (ofCalls.has(one!) ? `calls-${one}`.replace('stuck', 'slow') : one)), ...REPLICA_STATES, ...REPLICA_WARNINGS]
  const rows = read('docs/operating/monitoring.md').match(/^\| `.*?\|/gm)?.join('')
  expect(literal.length).toBeGreaterThan(30)
  expect(types.filter((type) => type !== 'current' && !rows?.includes(`\`${type}\``))).toEqual([])
})
