/** The boxes of the pictures show calls of the public API: tsc accepts them. */
import { afterAll, expect, it } from 'vitest'
import { checkTypes, removeBlocks, writeBlocks } from '../../docs/code-blocks.ts'
import { OPERATORS } from '../../docs/operator-sources.ts'
import { callTextOf, remarksOf } from './calls.ts'
import { picturedTests } from './pictures.ts'

const PATH = 'calls of pictures'
/** What the calls name besides operators. */
const PRELUDE = [
  "import * as t from 'io-ts'",
  "import { type Observable, Subject, takeUntil } from 'rxjs'",
  `import { defineRequest, ${OPERATORS.join(', ')} } from 'rx-cluster'`,
  "import type { ClusterNode, OutgoingEnvelope, Peers } from 'rx-cluster'",
  "import { dns, steady, union } from 'rx-cluster/discovery'",
  'declare const node: ClusterNode',
  'const { outbox } = node',
  'declare const a: OutgoingEnvelope',
  'declare const peers: Observable<Peers>',
  'declare const one: Observable<Peers>, two: Observable<Peers>',
  'declare const until: Observable<unknown>',
  'declare const project: (index: number) => unknown',
  'declare const work: (input: any) => Observable<any>',
  'declare const Vote: t.Type<unknown>, Broken: t.Type<unknown>',
  'const [dropped, rejected, failed] = [new Subject<any>(), new Subject<any>(), new Subject<any>()]',
  "const Length = defineRequest({ name: 'length', request: t.string, reply: t.number })",
]

afterAll(() => removeBlocks(PATH))

it('every box shows a call that tsc accepts', { tags: 'slow', timeout: 60_000 }, () => {
  const operators = picturedTests().filter(({ call }) => call.name !== 'cluster')
  const calls = [...new Set(operators.map(callTextOf))]
  expect(calls.length).toBeGreaterThan(40)
  const program = [...PRELUDE, ...calls.map((call) => `void ${call}`)]
  writeBlocks(['```ts no-run', ...program, '```'].join('\n'), PATH)
  expect(checkTypes(PATH)).toBe('')
})

it('a remark says how work behaves, and who the peers are', () => {
  const remarks = new Set(picturedTests().flatMap(remarksOf))
  expect([...remarks]).toEqual(
    expect.arrayContaining([
      'Here work takes 2 ms and fails on b.',
      'Here work emits nothing.',
      'The peers are 2, 3 and 4.',
      'There are no peers.',
    ]),
  )
})
