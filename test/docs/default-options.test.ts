/** People copy the samples, so these run with the defaults, as the week in production does. */
import { expect, it } from 'vitest'
import { filesBelow } from '../guards/sources.ts'
import { documents } from './documents.ts'
import { fencesOf } from './fences.ts'

const NEEDLESS = /\b(?:maxStallMs|callsAfterStall|topicBufBytes): |\bretainMs: Infinity/

const SAMPLES = [
  ...documents()
    .filter(({ path }) => !/CHANGELOG|appendix|upgrading/.test(path))
    .flatMap(({ path, text }) => fencesOf(text).map(({ body }) => ({ path, text: body }))),
  ...['.ts', '.js'].flatMap((suffix) => filesBelow('examples', suffix)),
  ...['tools/faults/week', 'tools/faults/samples'].flatMap((folder) => filesBelow(folder, '.js')),
  ...filesBelow('src', '.ts').flatMap(({ path, text }) =>
    (text.match(/\/\*\*[^]*?\*\//g) ?? []).map((docstring) => ({
      path,
      text: docstring.replaceAll(/`[^`\n]+`/g, ''),
    })),
  ),
]

it('finds the samples of the manual, the examples, the week and the docstrings', () => {
  const some = [
    'docs/services/first-service.md',
    'examples/chat/main.ts',
    'examples/deploy/fastify.js',
    'tools/faults/week/instance.js',
    'src/discovery/joining/join-cluster.ts',
    'src/nestjs/cluster-module.ts',
  ]
  expect(SAMPLES.map(({ path }) => path)).toEqual(expect.arrayContaining(some))
})

it('no sample sets an option only to be safe', () => {
  expect(SAMPLES.filter(({ text }) => NEEDLESS.test(text)).map(({ path }) => path)).toEqual([])
})
