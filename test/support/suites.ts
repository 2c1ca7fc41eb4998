/** Which slow files share processes, and which test the tests. Any other has a process of its own. */
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { sep } from 'node:path'

const ROOT = new URL('../../', import.meta.url)
const TEST_FOLDERS = ['test', ...readdirSync(new URL('tools', ROOT)).map((tool) => `tools/${tool}/test`)]

const filesIn = (folder: string): string[] =>
  readdirSync(new URL(folder, ROOT), { recursive: true, encoding: 'utf8' })
    .map((path) => `${folder}/${path.replaceAll(sep, '/')}`)

/** The quick files that have cases for the slow suite. */
export const TAGGED = TEST_FOLDERS.filter((folder) => existsSync(new URL(folder, ROOT)))
  .flatMap(filesIn)
  .filter((path) => /(?<!\.slow|\.isolated)\.test\.ts$/.test(path))
  .filter((path) => /\btags:[\s[]*['"]slow/.test(readFileSync(new URL(path, ROOT), 'utf8')))

const slow = (paths: readonly string[]): string[] => paths.map((path) => `${path}.slow.test.ts`)

/** They test our scenarios, benchmarks, fault harness, API reference and CI, and not the product. */
export const TOOLS = slow([
  'test/**/planted*',
  'test/guards/ci',
  'tools/checks/test/behaviour',
  'test/docs/api-reference',
  'tools/bench/test/*',
  'tools/faults/test/{delivery-log,harness,proxy}',
])

/**
 * They run one at a time, after all other files. Their programs start many processes against a time
 * limit, and keep two cores busy: the Raft example alone needs about 20 s of CPU.
 */
export const ALONE = slow(['test/examples/programs'])

/**
 * They load no libzmq, change nothing of their process, and cause no warning that they do not allow.
 * Each takes under 10 s: a long simulation loses more in a process that others have used than it saves.
 */
export const SHARED = slow([
  'test/common/codec/{message-pack,oracles,text-forms}',
  'test/common/files/*',
  'test/api/arguments',
  'test/discovery/{seeds,joining/one-node}',
  'test/examples/{board-room,consensus-marbles,elect,register}',
  'test/node/{closed-loops,fuzz,large,large-cluster,occasional}',
  'test/node/{channels/channels,protocol/*,receiving/replies-model,recording/*}',
  'test/observability/{replica-problems,replicas}',
  'test/raft/replication/{commands/*,health/*,members/*,state/versions}',
  'test/raft/storage/{every-byte,power-failures}',
  'test/raft/store/{closing,frames}',
  'test/services/flow/{order,record-limit,bus/*}',
  'test/services/flow/streams/{many-streams,max-streams,relays,serving/starts,shedding/workloads}',
  'test/testing/explore/{accidents,delivery,faults/disk-faults,two-phase-commit}',
  'test/testing/{linearizable,marbles,simulation,simulation/checks,simulation/time}/*',
])
