/** Compiles and runs the examples and README samples of a release, unchanged, against this build. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { StepFailure } from '../steps.js'
import { codeOf } from './program-code.js'
import { TSC, dependOnThisBuild, extract } from './releases.js'

/** They mostly wait. */
const EXAMPLES_AT_ONCE = 2

/**
 * What each example must print, by release. A name may be followed by arguments.
 *
 * @type {Record<string, Record<string, RegExp>>}
 */
const EXAMPLES = {
  // Its `membership` reads links as strings, which 9a43740 contradicts.
  e7af05f: {
    hello: /(node \d hears from node \d: .*\n){6}/,
    'leader-election': /is killed[^]*in term \d+ node \d leads/,
    quorum: /four of five: .*\ntwo of five: /,
    'request-and-reply': /an apple\?.*3/,
    'readme-1': /2 1000 hello back[^]*unknown-pid not-delivered[^]*\[ 2 \]\ntrue/,
    'readme-2': /^$/,
    'readme-3.test': /1 passed/,
  },
  '9a43740': {
    'changing-members': /members: 2, 3, 4\nnode 4 has counted to 101/,
    'fenced-lock': /refused: second page/,
    hello: /(node \d received from \d: hello.*\n){6}/,
    'leader-election': /is killed[^]*in term \d+ node \d leads/,
    membership: /received at its new address: queued while down/,
    'one-job': /step 0[^]*step 0/,
    'own-state-machine': /has it: true\nboth offices know who: true/,
    quorum: /stored by this node and 2 others[^]*too few answers/,
    'readme-2.test': /1 passed/,
    'replicated-counter': /second start: counted to 600/,
    'request-and-reply': /apple: node 2 replied: 3/,
    'service-registry': /services\/api is gone/,
    'shared-settings': /(node \d has 3 workers\n){3}/,
  },
}
// Its README has other samples.
const { 'readme-2.test': readmeTest, ...sinceStore } = EXAMPLES['9a43740']
EXAMPLES.d40fa77c = {
  ...sinceStore,
  chat: /\[\w+ in \w+\] \w+: /,
  'readme-5.test': readmeTest,
  'worker-pool': /3 %\n\d+ jobs during \d+ restarts, and none failed/,
}

const { 'readme-5.test': _, ...sinceStreams } = EXAMPLES.d40fa77c
EXAMPLES.b3f46108 = {
  ...sinceStreams,
  consensus: /paxos, second start: .*first wish[^]*election, second start: /,
  'readme-2.test': readmeTest,
  'worker-pool': /3 %\n.*\n\d+ jobs during \d+ restarts, and 0 lost/,
}

const { 'readme-2.test': __, ...sinceJoining } = EXAMPLES.b3f46108
EXAMPLES.cf52dfcf = { ...sinceJoining, 'raft-processes 600': /applied the same 600 entries/ }
EXAMPLES['3d6b6cf2'] = EXAMPLES.cf52dfcf
EXAMPLES.b2c1d4b9 = EXAMPLES.cf52dfcf
EXAMPLES.d9588a5a = EXAMPLES.cf52dfcf
EXAMPLES.ac3601b0 = EXAMPLES.cf52dfcf
EXAMPLES['171f40e8'] = EXAMPLES.cf52dfcf
EXAMPLES['39af106a'] = EXAMPLES.cf52dfcf
EXAMPLES['01228765'] = EXAMPLES.cf52dfcf
EXAMPLES.db842b13 = EXAMPLES.cf52dfcf
EXAMPLES['689d1967'] = EXAMPLES.cf52dfcf
EXAMPLES.d2afdd9e = EXAMPLES.cf52dfcf

/** @type {Set<string>} Most examples are the same in several releases, and need to run only once. */
const started = new Set()

/**
 * @param {import('../steps.js').Check} check
 * @param {string} commit
 * @param {number} [atOnce] how many examples run side by side
 */
export async function checkPrograms(check, commit, atOnce = EXAMPLES_AT_ONCE) {
  const cwd = await check.step(`${commit}: compile the examples`, () => compile(check, commit))
  if (cwd === undefined) return
  const waiting = Object.entries(EXAMPLES[commit]).values()
  const runInTurn = async () => {
    for (const [name, expected] of waiting) {
      const [file, ...args] = name.split(' ')
      // From b2c1d4b9 on, each program is a folder.
      const path = existsSync(join(cwd, `out/${file}/main.js`)) ? `${file}/main` : file
      const main = join(cwd, `out/${path}.js`)
      // A missing program is left to fail its step.
      const run = [name, expected, existsSync(main) ? codeOf(main) : main].join('\0')
      if (started.has(run)) continue
      started.add(run)
      await check.step(`${commit}: ${name}`, async () => {
        const options = { cwd, env: { TMPDIR: cwd, NO_COLOR: '1' }, timeoutMs: 120_000 }
        const runner = name.endsWith('.test') ? ['node_modules/vitest/vitest.mjs', 'run'] : []
        const out = await check.execute(process.execPath, [...runner, `out/${path}.js`, ...args], options)
        if (!expected.test(out)) throw new StepFailure(`expected ${expected} in:\n${out}`)
      })
    }
  }
  await Promise.all(Array.from({ length: atOnce }, runInTurn))
}

/**
 * @param {import('../steps.js').Check} check
 * @param {string} commit
 * @returns {Promise<string>} the folder of a project that depends on this build
 */
async function compile(check, commit) {
  const cwd = join(check.directory, `programs-${commit}`)
  await extract(check, commit, cwd, ['examples', 'tsconfig.json', 'README.md'])
  dependOnThisBuild(cwd)
  const samples = readFileSync(join(cwd, 'README.md'), 'utf8').matchAll(/^```ts(.*)\n([^]*?)^```/gm)
  for (const [index, [, kind, code]] of [...samples].entries()) {
    // A fragment, which does not compile by itself.
    if (kind === ' usage') continue
    const name = `readme-${index + 1}${kind === ' test' ? '.test' : ''}`
    writeFileSync(join(cwd, `examples/${name}.ts`), code)
  }
  const project = {
    extends: './tsconfig.json',
    compilerOptions: { noEmit: false, paths: {}, rootDir: 'examples', outDir: 'out' },
    include: ['examples/*.ts', ...Object.keys(EXAMPLES[commit]).map((name) => `examples/${name.split(' ')[0]}/*.ts`)],
    exclude: 'membership' in EXAMPLES[commit] ? [] : ['examples/membership.ts'],
  }
  writeFileSync(join(cwd, 'project.json'), JSON.stringify(project))
  await check.execute(process.execPath, [TSC, '-p', 'project.json'], { cwd })
  return cwd
}
