/** Which slow files share processes, and which test the tests. Any other has a process of its own. */
import { readFileSync, readdirSync } from 'node:fs'
import { sep } from 'node:path'

/** The quick files that have cases for the slow suite. */
export const TAGGED = readdirSync(new URL('.', import.meta.url), { recursive: true, encoding: 'utf8' })
  .map((path) => path.replaceAll(sep, '/'))
  .filter((path) => /(?<!\.slow|\.isolated)\.test\.ts$/.test(path))
  .filter((path) => /\btags:[\s[]*['"]slow/.test(readFileSync(new URL(path, import.meta.url), 'utf8')))
  .map((path) => `test/${path}`)

const slow = (paths: readonly string[]): string[] => paths.map((path) => `test/${path}.slow.test.ts`)

/** They test our scenarios, benchmarks, fault harness, API reference and CI, and not the product. */
export const TOOLS = slow([
  '**/planted*',
  'guards/ci',
  'checks/behaviour',
  'docs/api-reference',
  'bench/*',
  'faults/{delivery-log,harness,proxy}',
])

/**
 * They run one at a time, after all other files. Their programs start many processes against a time
 * limit, and keep two cores busy: the Raft example alone needs about 20 s of CPU.
 */
export const ALONE = slow(['examples/programs'])

/**
 * They load no libzmq, change nothing of their process, and cause no warning that they do not allow.
 * Each takes under 10 s: a long simulation loses more in a process that others have used than it saves.
 */
export const SHARED = slow([
  'common/codec/{message-pack,oracles,text-forms}',
  'common/files/*',
  'contract/arguments',
  'discovery/{seeds,joining/one-node}',
  'examples/{board-room,consensus-marbles,elect,register}',
  'node/{closed-loops,fuzz,large,large-cluster,occasional}',
  'node/{channels/channels,protocol/*,receiving/replies-model,recording/*}',
  'observability/{replica-problems,replicas}',
  'raft/replication/{commands/*,health/*,members/*,state/versions}',
  'raft/storage/{every-byte,power-failures}',
  'raft/store/{closing,frames}',
  'services/flow/{order,record-limit,bus/*}',
  'services/flow/streams/{many-streams,max-streams,relays,serving/starts,shedding/workloads}',
  'testing/explore/{accidents,delivery,faults/disk-faults,two-phase-commit}',
  'testing/{linearizable,marbles,simulation,simulation/checks,simulation/time}/*',
])
