import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { LongestFirst } from './test/longest-first.ts'

const source = (path: string): string => fileURLToPath(new URL(path, import.meta.url))

/** They load libzmq, which ends its process where it fails, or send a signal to their own process. */
const ALONE = [
  'test/discovery/config-file.test.ts',
  'test/node/{contract,create-node,fake-timers,lifecycle,link-reasons,transfer}.test.ts',
  'test/**/*sockets.test.ts',
  'test/transports/{tls,zmq}*.test.ts',
]

/** Multi-process, fault and seed suites. A new one is named `*.slow.test.ts`. */
const SLOW = [
  'test/**/*.slow.test.ts',
  'test/{bench,deploy,examples,explore,faults}/**/*.test.ts',
  'test/**/{planted-bugs,random-runs,power-failures,every-byte,fuzz}.test.ts',
  'test/**/*process*.test.ts',
  'test/cli/{check,completion,demo,init,keygen,metrics-server,show,store,up}.test.ts',
  'test/docs/{code-blocks,quick-start,secured-cluster}.test.ts',
  'test/contract/arguments.test.ts',
  'test/discovery/seeds.test.ts',
  'test/node/amplification.test.ts',
  'test/replay/replay-recording.test.ts',
  'test/transports/zmq-hardened.test.ts',
  'test/protocol/{acknowledged-by-data,many-sessions,send-buffer}.test.ts',
  'test/simulation/{determinism,disk,one-leader-per-term}.test.ts',
  'test/linearizable/porcupine.test.ts',
  'test/replication/{store,whole-store,replaced-disks}.test.ts',
]

const RESULTS = process.env['TEST_RESULTS']
const ALL = ['test/**/*.test.ts']

export default defineConfig({
  resolve: {
    alias: [
      { find: /^rx-cluster$/, replacement: source('./src/index.ts') },
      { find: /^rx-cluster\/nestjs$/, replacement: source('./src/nestjs.ts') },
      { find: /^rx-cluster\/nats$/, replacement: source('./src/nats.ts') },
      { find: /^rx-cluster\/otel$/, replacement: source('./src/otel.ts') },
      { find: /^rx-cluster\/dashboard$/, replacement: source('./src/dashboard.ts') },
      { find: /^rx-cluster\/discovery$/, replacement: source('./src/discovery.ts') },
      { find: /^rx-cluster\/raft$/, replacement: source('./src/raft.ts') },
      { find: /^rx-cluster\/testing$/, replacement: source('./src/testing.ts') },
    ],
  },
  test: {
    projects: [
      {
        extends: true,
        // To load the library once per file took a fifth of the time. Tests restore what they replace.
        test: { name: 'fast', include: ALL, exclude: [...ALONE, ...SLOW], isolate: false },
      },
      { extends: true, test: { name: 'sockets', include: ALONE, exclude: SLOW } },
      { extends: true, test: { name: 'slow', include: SLOW } },
    ],
    // `.ci/run` adds up the results of both suites.
    ...(RESULTS === undefined ? {} : { reporters: ['default', 'json'], outputFile: RESULTS }),
    pool: 'forks',
    // Tests with sockets and processes wait half of the time: with one worker per core, the cores do.
    maxWorkers: availableParallelism() + 1,
    sequence: { sequencer: LongestFirst },
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
})
