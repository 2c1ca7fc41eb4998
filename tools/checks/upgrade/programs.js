/** Compiles and runs the examples and README samples of a release, unchanged, against this build. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { StepFailure } from '../steps.js'
import { TSC, dependOnThisBuild, extract } from './releases.js'

/** They mostly wait. */
const EXAMPLES_AT_ONCE = 2

/**
 * What each example must print. A name may be followed by arguments.
 *
 * @type {Record<string, RegExp>}
 */
const EXAMPLES = {
  'changing-members': /members: 2, 3, 4\nnode 4 has counted to 101/,
  chat: /\[\w+ in \w+\] \w+: /,
  consensus: /paxos, second start: .*first wish[^]*election, second start: /,
  'fenced-lock': /refused: second page/,
  hello: /(node \d received from \d: hello.*\n){6}/,
  'leader-election': /is killed[^]*in term \d+ node \d leads/,
  membership: /received at its new address: queued while down/,
  'one-job': /step 0[^]*step 0/,
  'own-state-machine': /has it: true\nboth offices know who: true/,
  quorum: /stored by this node and 2 others[^]*too few answers/,
  'raft-processes 600': /applied the same 600 entries/,
  'replicated-counter': /second start: counted to 600/,
  'request-and-reply': /apple: node 2 replied: 3/,
  'service-registry': /services\/api is gone/,
  'shared-settings': /(node \d has 3 workers\n){3}/,
  'worker-pool': /3 %\n.*\n\d+ jobs during \d+ restarts, and 0 lost/,
}

/**
 * @param {import('../steps.js').Check} check
 * @param {string} commit
 */
export async function checkPrograms(check, commit) {
  const cwd = await check.step(`${commit}: compile the examples`, () => compile(check, commit))
  if (cwd === undefined) return
  const waiting = Object.entries(EXAMPLES).values()
  const runInTurn = async () => {
    for (const [name, expected] of waiting) {
      const [file, ...args] = name.split(' ')
      await check.step(`${commit}: ${name}`, async () => {
        const options = { cwd, env: { TMPDIR: cwd, NO_COLOR: '1' }, timeoutMs: 120_000 }
        const out = await check.execute(process.execPath, [`out/${file}/main.js`, ...args], options)
        if (!expected.test(out)) throw new StepFailure(`expected ${expected} in:\n${out}`)
      })
    }
  }
  await Promise.all(Array.from({ length: EXAMPLES_AT_ONCE }, runInTurn))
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
    include: ['examples/*.ts', ...Object.keys(EXAMPLES).map((name) => `examples/${name.split(' ')[0]}/*.ts`)],
  }
  writeFileSync(join(cwd, 'project.json'), JSON.stringify(project))
  await check.execute(process.execPath, [TSC, '-p', 'project.json'], { cwd })
  return cwd
}
