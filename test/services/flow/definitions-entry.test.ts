/** `rx-cluster/definitions` in a browser. */
import { join } from 'node:path'
import { runInNewContext } from 'node:vm'
import { type } from 'arktype'
import * as t from 'io-ts'
import { build } from 'rolldown'
import { of } from 'rxjs'
import { expect, it } from 'vitest'
import { z } from 'zod'
import * as browser from '../../../src/definitions-browser.ts'
import * as server from '../../../src/definitions.ts'
import * as rx from '../../../src/index.ts'
import { ROOT } from '../../guards/sources.ts'
import { cluster } from './cluster.ts'

it('is bundled in under 5 kB, and runs without Node.js', async () => {
  const { output } = await build({
    cwd: ROOT,
    input: join(ROOT, 'page.js'),
    platform: 'browser',
    tsconfig: false,
    write: false,
    onLog: (_, log, handle) => handle('error', log),
    plugins: [{ name: 'page', resolveId: (id) => (id.endsWith('page.js') ? id : null), load: (id) => (id.endsWith('page.js') ? "export * from 'rx-cluster/definitions'" : null) }],
    output: { format: 'iife', name: 'page' },
  })
  const { code } = output[0]
  expect(code.length).toBeLessThan(5_000)
  const page = runInNewContext(`${code}; page`)
  expect(Object.keys(page).toSorted()).toEqual(Object.keys(server).toSorted())
  expect(page.defineTopic({ name: 'chat', value: t.string }).kind).toBe('topic')
})

it('is the main entry in Node.js, with its checks', () => {
  for (const [name, define] of Object.entries(server)) expect(define).toBe(rx[name as keyof typeof server])
})

it.each([
  ['io-ts', t.number],
  ['zod', z.number()],
  ['arktype', type('number')],
  ['a type guard', (value: unknown): value is number => typeof value === 'number'],
])('makes definitions with %s that the main entry takes', (_, schema) =>
  cluster((on) => {
    const value = schema as unknown as typeof t.unknown
    const Work = browser.defineRequest({ name: 'work', request: value, reply: value })
    const Ticks = browser.defineStream({ name: 'ticks', request: value, value })
    const Last = browser.defineTopic({ name: 'last', value, retain: 1 })
    const Here = browser.definePresence({ name: 'here', value })
    on(1, (node) => rx.handle(node, Work, ({ msg }) => msg, { offer: true }))
    on(1, (node) => rx.serve(node, Ticks, ({ msg }) => of(msg)))
    on(1, (node) => of(3).pipe(rx.publish(node, Last, 'a'), rx.track(node, Here, 'a')))

    expect(on(2, (node) => rx.request(node, rx.oneOf(), Work, 1)).values).toMatchObject([{ msg: 1 }])
    expect(on(2, (node) => rx.request(node, 1, Work, 'text')).end).toBe('REMOTE_ERROR REQUEST_INVALID')
    expect(on(2, (node) => rx.observe(node, rx.oneOf(), Ticks, 2)).values).toEqual([2])
    expect(on(2, (node) => rx.listen(node, Last)).values).toMatchObject([{ msg: 3 }])
    expect(on(2, (node) => rx.presenceList(node, Here)).values).toMatchObject([[{ value: 3 }]])
  }))

it.each<[string, unknown, string]>([
  ['a type guard', () => false, 'does not match the schema'],
  ['io-ts', t.number, 'does not match the schema'],
  ['a Standard Schema', { '~standard': { validate: () => ({ issues: [{ message: 'no number' }] }) } }, 'no number'],
  ['an asynchronous schema', { '~standard': { validate: async () => ({ value: 1 }) } }, 'the schema threw, or is asynchronous'],
  ['a schema that throws', () => BigInt('x'), 'the schema threw: SyntaxError: Cannot convert x to a BigInt'],
])('gives the issues of %s, for the request or the reply that has it', (_, schema, issue) => {
  const { decodeRequest, decodeReply } = browser.defineRequest({ name: 'work', request: t.string, reply: schema as typeof t.number })
  expect([decodeRequest('a'), decodeReply('a')]).toEqual([{ value: 'a' }, { issues: [`msg: ${issue}`] }])
})
