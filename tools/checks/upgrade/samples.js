// @ts-check
/** Compiles the typed samples, examples and type tests of a release against this build. */
import { mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { usageContextOf } from '../../harness/usage-context.js'
import { StepFailure } from '../steps.js'
import { TSC, dependOnThisBuild, extract } from './releases.js'

/** Only `check:package` installs this package. */
const NEST_TESTING = `declare module '@nestjs/testing' {
  type Application = import('@nestjs/common').INestMicroservice
  export const Test: Builder
  interface Builder {
    createTestingModule(metadata: object): Builder
    overrideModule(module: unknown): { useModule(module: unknown): Builder }
    compile(): Promise<Application & { createNestMicroservice(options: object): Application }>
  }
}`

/** A `typescript` block is whole if it names its file. The others are excerpts of the examples. */
const SAMPLE = /^```(?:ts(?<kind> no-run| test| usage)?|typescript\n\/\/ (?<file>\S+\.ts))\n(?<code>[^]*?)^```/gm

/**
 * The paths in this function are those of the previous release.
 *
 * @param {import('../steps.js').Check} check
 * @param {string} commit
 */
export async function compileSamples(check, commit) {
  const cwd = join(check.directory, `samples-${commit}`)
  await extract(check, commit, cwd, ['README.md', 'docs', 'examples', 'src/operators', 'test/types', 'tsconfig.json'])
  const paths = readdirSync(cwd, { recursive: true, encoding: 'utf8' })
  const count = paths
    .filter((path) => /\.md$|^src.*\.ts$/.test(path))
    .reduce((sum, path) => sum + writeSamples(cwd, path), 0)
  if (count === 0) throw new StepFailure(`the manual of ${commit} has no typed sample`)
  dependOnThisBuild(cwd)
  writeFileSync(join(cwd, 'samples/nest.d.ts'), NEST_TESTING)
  const project = {
    extends: './tsconfig.json',
    compilerOptions: {
      paths: {},
      noUnusedLocals: false,
      noUnusedParameters: false,
      // The NestJS guide is written for the settings of `nest new`, and for the globals of Jest.
      module: 'preserve',
      erasableSyntaxOnly: false,
      noPropertyAccessFromIndexSignature: false,
      // A test in the NestJS reference imports the files of the guide.
      rootDirs: ['samples/docs/how-to/nestjs.md', 'samples/docs/reference/nestjs.md'],
      types: ['node', 'vitest/globals'],
    },
    include: ['samples', 'examples/**/*.ts', 'examples/**/*.mts', 'test/types'],
    // The first file tests uses of the API that no page of the manual shows. The second tests that
    // the seed of a `reduce` in a handler widens, which has an upgrade step.
    exclude: ['test/types/earlier-releases.ts', 'test/types/literals.ts'],
  }
  writeFileSync(join(cwd, 'project.json'), JSON.stringify(project))
  await check.execute(process.execPath, [TSC, '-p', 'project.json'], { cwd })
  console.error(`        ${commit}: ${count} samples`)
}

/** @param {string} cwd @param {string} path of a page or a source file @returns {number} how many */
function writeSamples(cwd, path) {
  const text = readFileSync(join(cwd, path), 'utf8')
  const samples = [...(path.endsWith('.ts') ? text.replace(/^ \* ?/gm, '') : text).matchAll(SAMPLE)]
  for (const [index, { groups: { kind, file, code } = {} }] of samples.entries()) {
    const target = join(cwd, 'samples', path, file ?? `${index + 1}.ts`)
    mkdirSync(dirname(target), { recursive: true })
    writeFileSync(target, `${kind === ' usage' ? `${usageContextOf(code ?? '')};` : ''}\n${code}`)
  }
  return samples.length
}
