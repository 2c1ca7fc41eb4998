/** A CommonJS project of the files in the NestJS guide, with its Jest set-up and `test/nestjs`. */
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../harness/ports.js'
import { StepFailure } from '../steps.js'

const NEST = ['common', 'core', 'microservices', 'platform-express', 'testing']
const LIBRARIES = ['reflect-metadata', 'class-transformer', 'class-validator']
const TOOLS = ['typescript@^5.9', '@types/node@^20', 'vitest@^4']
const JEST = ['jest@^30', '@types/jest@^30', 'ts-jest@^29', '@swc/core@^1', '@swc/jest']
const COMPILER_OPTIONS = {
  module: 'nodenext',
  target: 'es2023',
  strict: true,
  isolatedModules: true,
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
  skipLibCheck: true,
  outDir: 'dist',
}
const COPIES = {
  'clients.ts': 'src/clients.ts',
  'cluster.ts': 'src/cluster.ts',
  'gateway.ts': 'src/gateway.ts',
  'main.ts': 'src/main.ts',
  'math.module.ts': 'src/math.module.ts',
  'store.spec.ts': 'src/store.spec.ts',
  '../../../test/nestjs': 'esm/test/nestjs',
  '../../../test/support/warnings.ts': 'esm/test/support/warnings.ts',
  '../../harness': 'esm/tools/harness',
}

/** @type {(major: number) => object} */
export const nestProject = (major) => ({
  type: 'commonjs',
  packages: [...NEST.map((name) => `@nestjs/${name}@^${major}`), ...LIBRARIES, ...TOOLS, ...JEST],
  files: {},
  commands: [],
  run,
})

/** @type {(check: import('../steps.js').Check, cwd: string) => Promise<void>} */
async function run({ execute, start }, cwd) {
  await writeProject(cwd)
  await execute('node_modules/.bin/tsc', [], { cwd })
  const env = { ...process.env, NODE_PID: '1' }
  const server = start(process.execPath, ['dist/main.js'], { cwd, env })
  const exited = once(server, 'exit')
  server.stdout.resume()
  try {
    await execute(process.execPath, ['dist/gateway.js'], { cwd, env: { NODE_PID: '2' } })
  } finally {
    server.kill('SIGTERM')
  }
  const [code, signal] = await exited
  if (signal !== 'SIGTERM') throw new StepFailure(`the service ended with ${signal ?? code}`)
  await execute('node_modules/.bin/jest', ['-i', '--testTimeout=60000'], { cwd })
  // As in the project's own config, for which these tests are written.
  const timeouts = ['--testTimeout=60000', '--hookTimeout=60000']
  const vitest = ['run', 'esm', '--maxWorkers=1', '--no-isolate', '--strictTags=false', ...timeouts]
  await execute('node_modules/.bin/vitest', vitest, { cwd })
}

/** @type {(cwd: string) => Promise<void>} */
async function writeProject(cwd) {
  mkdirSync(join(cwd, 'src'))
  const guide = readFileSync(join(cwd, 'node_modules/rx-cluster/docs/integrations/nestjs.md'), 'utf8')
  for (const [, path, code] of guide.matchAll(/^```\w+\n\/\/ (\S+)\n([^]*?)^```/gm)) {
    writeFileSync(join(cwd, path), code)
  }
  for (const [from, to] of Object.entries(COPIES)) {
    cpSync(new URL(from, import.meta.url), join(cwd, to), { recursive: true })
  }
  // These tests import the source, which the package does not have.
  rmSync(join(cwd, 'esm/test/nestjs/internals'), { recursive: true })
  // The package does not export the function that ends the wait for unused calls.
  const refusing = readFileSync(new URL('../../../test/support/refuse-warnings.ts', import.meta.url), 'utf8')
  const ofSource = /^import \{ (\w+) \} from '\.\.\/\.\.\/src\/.*$/gm
  writeFileSync(join(cwd, 'esm/test/support/refuse-warnings.ts'), refusing.replace(ofSource, 'const $1 = () => {}'))
  const peerAt = (port, index) => ({ pid: index + 1, endpoint: `tcp://127.0.0.1:${port}` })
  const files = {
    'cluster.json': { peers: (await freePorts(2)).map(peerAt) },
    'tsconfig.json': { compilerOptions: COMPILER_OPTIONS, include: ['src'] },
    'esm/tsconfig.json': { compilerOptions: { experimentalDecorators: true } },
    'esm/package.json': { type: 'module' },
  }
  for (const [path, json] of Object.entries(files))
    writeFileSync(join(cwd, path), JSON.stringify(json))
}
