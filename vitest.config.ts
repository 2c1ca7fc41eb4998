import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { bindImports } from './test/bind-imports.ts'
import { LongestFirst } from './test/longest-first.ts'

const source = (path: string): string => fileURLToPath(new URL(path, import.meta.url))

/** They load libzmq, which ends its process where it fails, or send a signal to their own process. */
const ALONE = [
  'test/discovery/config-file.test.ts',
  'test/node/{create-node,fake-timers,lifecycle,link-reasons}.test.ts',
  'test/**/*sockets.test.ts',
  'test/node/transports/{tls,zmq}*.test.ts',
]

/** Multi-process, fault and seed suites. A new one is named `*.slow.test.ts`. */
const SLOW = [
  'test/**/*.slow.test.ts',
  'test/{bench,deploy,examples,testing/explore,faults}/**/*.test.ts',
  'test/**/{planted-bugs,random-runs,power-failures,every-byte,fuzz}.test.ts',
  'test/**/*process*.test.ts',
  'test/cli/{check,completion,demo,init,keygen,metrics-server,show,store,up}.test.ts',
  'test/docs/{code-blocks,own-transport-sockets,quick-start,secured-cluster}.test.ts',
  'test/contract/arguments.test.ts',
  'test/discovery/seeds.test.ts',
  'test/node/{amplification,channel-sockets,contract,transfer}.test.ts',
  'test/node/{keyed,tls}-sockets.test.ts',
  'test/discovery/joining/sockets.test.ts',
  'test/testing/replay/replay-recording.test.ts',
  'test/node/transports/{tls-contract,tls-secret-contract,zmq-contract,zmq-hardened}.test.ts',
  'test/node/protocol/{acknowledged-by-data,many-sessions,send-buffer}.test.ts',
  'test/testing/simulation/{determinism,disk,one-leader-per-term}.test.ts',
  'test/testing/linearizable/porcupine.test.ts',
  'test/raft/replication/{store,whole-store,replaced-disks}.test.ts',
]

/** They need no process of their own, but take too long for `npm test`. */
const LONG = [
  'test/common/codec/{foreign-realm,message-pack,untrusted}.test.ts',
  'test/dashboard/problems.test.ts',
  'test/services/flow/{bus,busy-providers,choosing-providers,faults,streams}.test.ts',
  'test/discovery/joining/{joining,one-node}.test.ts',
  'test/testing/marbles/svg.test.ts',
  'test/nestjs/{joining,transport}.test.ts',
  'test/node/{channels,large,lost-hosts,occasional,replies,replies-model}.test.ts',
  'test/observability/{replica-problems,replicas}.test.ts',
  'test/node/recording/recorder.test.ts',
  'test/raft/replication/{mistakes,standing,versions,write-path}.test.ts',
  'test/testing/simulation/{durable-state,go-cluster,pauses,simulate}.test.ts',
  'test/raft/storage/file-storage.test.ts',
  'test/raft/store/{closing,connect-store,frames,open-store}.test.ts',
  'test/node/transports/memory.test.ts',
]

/** The project `slow` breaks real servers and disks, so its warnings depend on timing. */
const setupFiles = ['test/setup-warnings.ts']
const RESULTS = process.env['TEST_RESULTS']
const ALL = ['test/**/*.test.ts']

export default defineConfig({
  plugins: [bindImports(source('./src/'))],
  resolve: {
    alias: [
      { find: /^rx-cluster$/, replacement: source('./src/index.ts') },
      { find: /^rx-cluster\/(\w+)$/, replacement: source('./src/$1.ts') },
    ],
  },
  test: {
    projects: [
      {
        extends: true,
        // To load the library once per file took a fifth of the time. Tests restore what they replace.
        test: {
          name: 'fast',
          include: ALL,
          exclude: [...ALONE, ...LONG, ...SLOW],
          setupFiles,
          isolate: false,
        },
      },
      { extends: true, test: { name: 'sockets', include: ALONE, exclude: SLOW, setupFiles } },
      { extends: true, test: { name: 'long', include: LONG, setupFiles, isolate: false } },
      { extends: true, test: { name: 'slow', include: SLOW } },
    ],
    // `.ci/run` adds up the results of both suites.
    ...(RESULTS === undefined ? {} : { reporters: ['default', 'json'], outputFile: RESULTS }),
    pool: 'forks',
    // The second suite, and each later run, transforms only the files that have changed.
    experimental: { fsModuleCache: true },
    setupFiles: ['test/setup.ts'],
    // Tests with sockets and processes wait half of the time: with one worker per core, the cores do.
    maxWorkers: availableParallelism() + 1,
    sequence: { sequencer: LongestFirst },
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
})
