/** Which slow files share processes, and which test the tests. Any other has a process of its own. */

const slow = (paths: readonly string[]): string[] => paths.map((path) => `test/${path}.slow.test.ts`)

/** They test our scenarios, benchmarks, fault harness and CI, and not the product. */
export const TOOLS = slow([
  '**/planted*',
  'guards/ci',
  'bench/*',
  'faults/{delivery-log,harness,proxy}',
])

/** They load no libzmq, change nothing of their process, and cause no warning that they do not allow. */
export const SHARED = slow([
  'common/codec/{foreign-realm,message-pack,oracles,text-forms,unusual-messages}',
  'common/files/*',
  'common/ports/*',
  'contract/*',
  'discovery/{seeds,joining/one-node}',
  'examples/{board-room,consensus-marbles,elect,raft,register}',
  'nestjs/{parity,transport}',
  'node/{closed-loops,fuzz,large,large-cluster,occasional,transfer}',
  'node/{channels/channels,config/json-error,protocol/*,receiving/replies-model,recording/*}',
  'observability/{replica-problems,replicas}',
  'raft/backup/{guards,recovery,store,watched-restore}',
  'raft/consensus/**/*',
  'raft/replication/{*,commands/*,health/*,members/*,state/versions}',
  'raft/storage/{every-byte,power-failures}',
  'raft/store/{closing,frames,model/*,reading,slow-links}',
  'services/flow/{*,bus/*}',
  'services/flow/streams/{choosing-providers,many-streams,max-streams,overload,relays,starts,workloads}',
  'testing/explore/{accidents,aimed,async,delivery,disk-faults,explore,turnover,two-phase-commit}',
  'testing/{linearizable,marbles,simulation,simulation/checks,simulation/time}/*',
])
