/** The empty projects that the tarball is installed into: their files, packages and commands. */
import { bundleProject } from './bundle-project/run.js'
import { runImageProject } from './image-project/run.js'
import { jestProject } from './jest-project/run.js'
import { nestProject } from './nest-project/run.js'
import { runYarnProject } from './yarn-project/run.js'

/** Two nodes over TCP; the part that every project runs. */
const TWO_NODES = `
async function deliverOverTcp() {
  const open = (pid) => {
    const self = { pid, endpoint: 'tcp://127.0.0.1:1', bind: 'tcp://127.0.0.1:0' }
    return createNode({ cluster: 'check', peers: [self] }, pid)
  }
  const nodes = await Promise.all([open(1), open(2)])
  const endpoints = await Promise.all(nodes.map((node) => firstValueFrom(node.bound())))
  const received = firstValueFrom(nodes[1].inbox)
  nodes[0].addPeer({ pid: 2, endpoint: endpoints[1] })
  nodes[1].addPeer({ pid: 1, endpoint: endpoints[0] })
  await firstValueFrom(nodes[0].deliver({ pid: 2, msg: { hello: 'world' } }))
  const { msg } = await received
  await Promise.all(nodes.map((node) => node.close()))
  return msg
}

function deliverInSimulation() {
  let received = 0
  simulate({ peers: 3 }, (world) => {
    for (const pid of world.pids) world.node(pid).inbox.subscribe(() => received++)
    world.run(1000)
    world.node(1).outbox.next({ pid: BROADCAST, msg: 'hello' })
    world.run(1000)
  })
  return received
}

async function check() {
  const msg = await deliverOverTcp()
  const received = deliverInSimulation()
  if (JSON.stringify(msg) !== '{"hello":"world"}' || received !== 2) {
    throw new Error(JSON.stringify({ msg, received }))
  }
}
`

const IMPORTS = `
import { BROADCAST, createNode } from 'rx-cluster'
import { firstValueFrom } from 'rxjs'
import { simulate } from 'rx-cluster/testing'
`

const REQUIRES = `
const { BROADCAST, createNode } = require('rx-cluster')
const { firstValueFrom } = require('rxjs')
const { simulate } = require('rx-cluster/testing')
const { version } = require('rx-cluster/package.json')
const { properties } = require('rx-cluster/config.schema.json')
if (properties.cluster === undefined) throw new Error('no schema')
if (typeof version !== 'string') throw new Error('no version')
`

const RUN = `
check().then(() => console.log('delivered'))
`

/** Opens a node from a bundle that has ZeroMQ in it. */
const BUNDLED = `
import { createNode } from 'rx-cluster'
const self = { pid: 1, endpoint: 'tcp://127.0.0.1:1', bind: 'tcp://127.0.0.1:0' }
createNode({ peers: [self] }, 1).then(
  (node) => node.close().then(() => console.log('delivered: the addon was bundled')),
  (error) => console.log(String(error).includes('mark zeromq as external') ? 'delivered' : error),
)
`

/** A bundle has no folder of this library; the calls of its user are refused nevertheless. */
const REFUSED = `
let refusal
try {
  simulate({ peers: 1, protocol: () => process.hrtime() }, (world) => world.run(1))
} catch (error) {
  refusal = error.code
}
if (refusal !== 'NONDETERMINISTIC') throw new Error('process.hrtime was not refused')
`

/** A minifier renames the function by which a simulation would recognise the promise of `close`. */
const CLOSED = `
simulate({ peers: 1, protocol: (node) => void node.close() }, (world) => world.run(1))
`

const WEBPACK_CONFIG = `
module.exports = {
  mode: 'production',
  target: 'node',
  entry: './main.js',
  output: { path: __dirname, filename: 'bundle.cjs' },
  externalsType: 'commonjs',
  externals: ['zeromq', 'rxjs', '@nats-io/transport-node'],
}
`

const JAVASCRIPT = IMPORTS + TWO_NODES + RUN

const TYPESCRIPT = `${IMPORTS}
import type { ClusterNode, Envelope, Pid } from 'rx-cluster'

export const pidOf = (envelope: Envelope): Pid => envelope.pid
export const close = (node: ClusterNode): Promise<void> => node.close()
${TWO_NODES.replace('(pid) =>', '(pid: number) =>').replaceAll('nodes[0]', 'nodes[0]!').replaceAll('nodes[1]', 'nodes[1]!').replaceAll('endpoints[0]', 'endpoints[0]!').replaceAll('endpoints[1]', 'endpoints[1]!')}
${RUN}`

const OPENTELEMETRY = TYPESCRIPT.replace(
  IMPORTS,
  `${IMPORTS}import { instrument } from 'rx-cluster/otel'\n`,
).replace('const received =', 'for (const node of nodes) instrument(node)\n  const received =')

/** Types are checked without `skipLibCheck`: a user may not set it. */
const compilerOptions = {
  target: 'es2022',
  strict: true,
  exactOptionalPropertyTypes: true,
  noUncheckedIndexedAccess: true,
  skipLibCheck: false,
  types: ['node'],
  outDir: 'out',
}

const tsconfig = (options) =>
  JSON.stringify({ compilerOptions: { ...compilerOptions, ...options }, files: ['main.ts'] })

const NODE_TYPES = '@types/node@^20'

const WITH_STORE = {
  type: 'module',
  packages: [],
  files: { 'main.js': JAVASCRIPT },
  commands: [['node', 'main.js']],
  hasStore: true,
}

/** By name: the package type, further packages, files, and the commands that must succeed. */
export const PROJECTS = {
  tarball: { ...WITH_STORE, pinsOldest: true },
  git: { ...WITH_STORE, fromGit: true },
  // These two install the package in their own way.
  yarn: { installAndRun: runYarnProject },
  dockerfile: { installAndRun: runImageProject },
  'typescript-node16': {
    type: 'module',
    packages: ['typescript@^5.9', NODE_TYPES],
    files: { 'main.ts': TYPESCRIPT, 'tsconfig.json': tsconfig({ module: 'node16' }) },
    commands: [
      ['tsc', '-p', '.'],
      ['node', 'out/main.js'],
    ],
  },
  'typescript-bundler': {
    type: 'module',
    packages: ['typescript@^7', NODE_TYPES],
    files: {
      'main.ts': TYPESCRIPT,
      'tsconfig.json': tsconfig({ module: 'esnext', moduleResolution: 'bundler' }),
    },
    commands: [
      ['tsc', '-p', '.'],
      ['node', 'out/main.js'],
    ],
  },
  // Nest up to version 10, and other projects of CommonJS.
  'typescript-node10': {
    type: 'commonjs',
    packages: ['typescript@^5.9', NODE_TYPES],
    files: {
      'main.ts': TYPESCRIPT,
      'tsconfig.json': tsconfig({ module: 'commonjs', moduleResolution: 'node10' }),
    },
    commands: [
      ['tsc', '-p', '.'],
      ['node', 'out/main.js'],
    ],
  },
  // All others lack its optional peer.
  'nest-10': nestProject(10),
  'nest-11': nestProject(11),
  'nest-12': nestProject(12),
  opentelemetry: {
    type: 'module',
    packages: ['@opentelemetry/api@^1.9.0', 'typescript@^5.9', NODE_TYPES],
    files: { 'main.ts': OPENTELEMETRY, 'tsconfig.json': tsconfig({ module: 'node16' }) },
    commands: [
      ['tsc', '-p', '.'],
      ['node', 'out/main.js'],
    ],
  },
  commonjs: {
    type: 'commonjs',
    packages: [],
    files: { 'main.js': REQUIRES + TWO_NODES + RUN },
    commands: [['node', 'main.js']],
  },
  vitest: {
    type: 'module',
    packages: ['vitest@^4'],
    files: {
      'main.test.js': `import { it } from 'vitest'\n${IMPORTS + TWO_NODES}it('delivered', check)\n`,
    },
    commands: [['vitest', 'run', '--reporter=verbose']],
  },
  'node-test': {
    type: 'module',
    packages: [],
    files: {
      'main.test.js': `import { it } from 'node:test'\n${IMPORTS + TWO_NODES}it('delivered', check)\n`,
    },
    commands: [['node', '--test', '--test-reporter=spec', 'main.test.js']],
  },
  esbuild: {
    type: 'module',
    packages: ['esbuild@^0.28'],
    files: { 'main.js': JAVASCRIPT + REFUSED + CLOSED },
    // The native addon of zeromq cannot be bundled; rxjs stays one copy for the application.
    commands: ['bundle.js --format=esm', 'bundle.cjs --format=cjs'].flatMap((output) => {
      const [file, format] = output.split(' ')
      const externals = ['--external:zeromq', '--external:rxjs']
      const options = ['--bundle', '--minify', '--platform=node', format, ...externals, `--outfile=${file}`]
      return [
        ['esbuild', 'main.js', ...options],
        ['node', file],
      ]
    }),
  },
  webpack: {
    type: 'module',
    packages: ['webpack@^5', 'webpack-cli@^6'],
    files: { 'main.js': JAVASCRIPT + REFUSED + CLOSED, 'webpack.config.cjs': WEBPACK_CONFIG },
    commands: [['webpack'], ['node', 'bundle.cjs']],
  },
  'without-zeromq': bundleProject,
  jest: jestProject,
  // Without --external the addon is missing: the error says what to do.
  'esbuild-bundled': {
    type: 'module',
    packages: ['esbuild@^0.28'],
    files: { 'main.js': BUNDLED },
    commands: [
      [
        'esbuild',
        'main.js',
        '--bundle',
        '--platform=node',
        '--format=cjs',
        '--loader:.node=copy',
        '--outfile=bundle.cjs',
      ],
      ['node', 'bundle.cjs'],
    ],
  },
}
