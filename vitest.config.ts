import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { FULL_ONLY } from './.ci/full-only.js'
import { bindImports } from './test/support/bind-imports.ts'
import { LongestFirst } from './test/support/longest-first.ts'
import { resultsReporter } from './test/support/results-reporter.ts'
import { SuiteReporter } from './test/support/suite-reporter.ts'
import { ALONE, SHARED, TAGGED, TOOLS } from './test/support/suites.ts'

const source = (path: string): string => fileURLToPath(new URL(path, import.meta.url))

const ALL = '{test,tools/*/test}/**/*.test.ts'
/** They load libzmq, which ends its process where it fails, or send a signal to their own process. */
const ISOLATED = '{test,tools/*/test}/**/*.isolated.test.ts'
const SLOW = '{test,tools/*/test}/**/*.slow.test.ts'

/** Not for the slow tests with a process of their own: they break real servers and disks, so their warnings depend on timing. */
const setupFiles = ['test/support/refuse-warnings.ts']
const RESULTS = process.env['TEST_RESULTS']
const LEFT_OUT = process.env['TEST_SCOPE'] === 'gate' ? FULL_ONLY : []
/**
 * A simulation ends at a virtual time, and the simulator fails one in which that time stands still. So
 * this limit only names a test that awaits something for ever, before a hosted job is ended. A wide
 * search has none.
 */
const SIMULATION_MS = process.env['SEEDS'] === undefined ? 20 * 60_000 : 0

/** With a `maxWorkers` of 0, a project follows the root, and so the flag `--maxWorkers`. */
const project = (test: object) => ({ extends: true as const, test: { ...test, maxWorkers: 0 } })

export default defineConfig({
  plugins: [bindImports(source('./src/'))],
  resolve: {
    alias: [
      { find: /^rx-cluster$/, replacement: source('./src/index.ts') },
      { find: /^rx-cluster\/([\w.]+)$/, replacement: source('./src/$1.ts') },
    ],
  },
  test: {
    tags: [
      { name: 'slow', description: 'A long case of a quick file, which runs in the slow suite.' },
      { name: 'simulation', description: 'A deterministic run that takes seconds.', timeout: SIMULATION_MS },
    ],
    projects: [
      // To load the library once per file took a fifth of the time. Tests restore what they replace.
      project({ name: 'quick', include: [ALL], exclude: [ISOLATED, SLOW], tagsFilter: ['!slow'], setupFiles, isolate: false }),
      project({ name: 'tagged', include: TAGGED, tagsFilter: ['slow'], setupFiles, isolate: false }),
      project({ name: 'isolated', include: [ISOLATED], setupFiles }),
      project({ name: 'slow', include: [SLOW], exclude: [...ALONE, ...SHARED, ...TOOLS, ...LEFT_OUT] }),
      project({ name: 'alone', include: ALONE, exclude: LEFT_OUT, fileParallelism: false, sequence: { groupOrder: 1 } }),
      project({ name: 'shared', include: SHARED, exclude: [...TOOLS, ...LEFT_OUT], setupFiles, isolate: false }),
      project({ name: 'tools', include: TOOLS }),
    ],
    reporters: [
      new SuiteReporter(),
      // `.ci/run` adds up the results of both suites.
      ...(RESULTS === undefined ? [] : [resultsReporter(RESULTS)]),
      ...(process.env['GITHUB_ACTIONS'] === 'true' ? ['github-actions'] : []),
    ],
    pool: 'forks',
    // The second suite, and each later run, transforms only the files that have changed.
    experimental: { fsModuleCache: true },
    setupFiles: ['test/support/cpu-time.ts', 'test/support/setup.ts'],
    // Slow tests wait half of the time: with one worker per core, the cores do. Quick tests hardly
    // wait, and each worker loads the library, so `npm test` has one per core.
    maxWorkers: availableParallelism() + 1,
    sequence: { sequencer: LongestFirst },
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
})
