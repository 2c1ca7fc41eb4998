/** People copy the samples, so these have the `maxStallMs` with which the week in production runs. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { filesBelow } from '../guards/sources.ts'
import { absolute, documents } from './documents.ts'
import { fencesOf } from './fences.ts'

const JOINS = /\bjoinCluster\(|\bjoin: \{/
const USES_TOPICS = /\b(?:defineTopic|createAdapter|ClusterClient)\b/
/** The members of a store, and the tutorial's first program, which has one service. */
const HAS_NO_TOPICS = /\bopenStore\(|cluster: 'hello'/

const SAMPLES = [
  ...documents()
    .filter(({ path }) => !/CHANGELOG|appendix|upgrade/.test(path))
    .flatMap(({ path, text }) => fencesOf(text).map(({ body }) => ({ path, text: body }))),
  ...['.ts', '.js'].flatMap((suffix) => filesBelow('examples', suffix)),
  ...filesBelow('src', '.ts').flatMap(({ path, text }) =>
    (text.match(/\/\*\*[^]*?\*\//g) ?? []).map((docstring) => ({
      path,
      text: docstring.replaceAll(/`[^`\n]+`/g, ''),
    })),
  ),
]

/** Nodes on `inproc://` share a process, and so stall together. */
function isApplication({ text }: { text: string }): boolean {
  if (JOINS.test(text)) return USES_TOPICS.test(text) || !HAS_NO_TOPICS.test(text)
  return /\bcreateNode\(/.test(text) && USES_TOPICS.test(text) && !text.includes('inproc://')
}

const APPLICATIONS = SAMPLES.filter(isApplication)
const stallMsOf = (text: string) => /\bmaxStallMs: ([\d_]+)/.exec(text)?.[1]

it('finds the samples of the manual, the examples and the docstrings', () => {
  const some = [
    'docs/tutorial/first-service.md',
    'examples/chat/main.ts',
    'examples/deploy/fastify.js',
    'src/discovery/joining/join-cluster.ts',
    'src/nestjs/cluster-module.ts',
  ]
  expect(APPLICATIONS.map(({ path }) => path)).toEqual(expect.arrayContaining(some))
})

it.each(APPLICATIONS)('an application in $path has the maxStallMs of the week', ({ text }) => {
  const week = stallMsOf(readFileSync(absolute('faults/week/instance.js'), 'utf8'))
  expect(stallMsOf(text)).toBe(week ?? 'a value')
})
