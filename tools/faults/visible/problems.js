/** The problems that `visible` plants, and how each must show. */
import { setTimeout as sleep } from 'node:timers/promises'
import { valuesOf } from './alerts.js'

/**
 * @typedef {object} Problem
 * @property {(cluster: import('./cluster.js').WatchedCluster) => Promise<unknown>} plant
 * @property {(scrape: import('./alerts.js').Scrape) => boolean} isInMetrics
 * @property {RegExp} sentence on the first screen of the dashboard
 * @property {string | string[]} alert
 * @property {'small-disk' | 'tls' | 'instances' | 'dns'} [needs]
 * @property {RegExp} [growing] a gauge that keeps rising while the problem lasts
 * @property {number} [witness] a node whose `health` must have the sentence too
 * @property {RegExp} [witnessed] what the witness says instead, because it sees only its own side
 * @property {boolean} [isReady] what `health` must say at node 3
 */

/** @type {(problem: string) => Problem['plant']} */
const atNode3 = (problem) => (cluster) => cluster.node(3).ask('plant', { problem })
/** @type {(limit: number, name: string, ...labels: string[]) => Problem['isInMetrics']} */
const above =
  (limit, name, ...labels) =>
  (scrape) =>
    valuesOf(scrape, name, ...labels).some((value) => value > limit)
/** @type {(pid: number, problem: string) => Problem['plant']} */
const at = (pid, problem) => (cluster) => cluster.node(pid).ask('plant', { problem })
const PRICE = ['pid="3"', 'side="provider"', 'name="price"']

/** @type {Record<string, Problem>} */
export const PROBLEMS = {
  'failing-handler': {
    plant: atNode3('failing'),
    isInMetrics: above(0, 'call_errors_total', ...PRICE, 'code="NO_DATABASE"'),
    sentence: /calls to “price” on node 3 are failing with NO_DATABASE\./,
    alert: 'CallsFail',
    witness: 3,
  },
  'slow-handler': {
    plant: atNode3('slow'),
    isInMetrics: (scrape) => {
      const upTo = (bound) =>
        valuesOf(scrape, 'call_duration_seconds_bucket', ...PRICE, `le="${bound}"`)[0]
      return upTo('+Inf') > upTo('2.5')
    },
    sentence: /Calls to “price” are slow on node 3/,
    alert: 'CallsSlow',
  },
  'blocked-loop': {
    plant: atNode3('blocked'),
    isInMetrics: above(1, 'event_loop_lag_seconds_total', 'pid="3"'),
    sentence: /event loop of node 3 was blocked|Node 3 .* its event loop is blocked/,
    alert: 'ProcessStalls',
  },
  'slow-consumer': {
    plant: atNode3('consuming'),
    isInMetrics: above(500, 'envelopes_unacknowledged'),
    sentence: /Node 3 is a slow consumer/,
    alert: 'ReceiverTooSlow',
  },
  'one-way-link': {
    plant: (cluster) => cluster.node(3).ask('move', { pid: 1, endpoint: cluster.spareEndpoint }),
    isInMetrics: above(0, 'links', 'pid="3"', 'state="down"'),
    sentence: /link from node 3 to node 1 is down: .*\. The opposite direction works/,
    alert: 'PeerDown',
  },
  'duplicate-pid': {
    plant: (cluster) => cluster.startTwin(3),
    isInMetrics: above(0, 'superseded', 'pid="3"'),
    sentence: /Two processes have claimed to be node 3/,
    alert: 'DuplicatePid',
  },
  'stuck-lock': {
    plant: atNode3('holding'),
    isInMetrics: above(5, 'store_lock_blocked_seconds'),
    sentence: /Node 3 has held the lock “invoice” in the store “stock” for/,
    alert: 'LockStuck',
    growing: /lock_blocked/,
  },
  'diverged-replica': {
    plant: atNode3('diverging'),
    isInMetrics: above(0, 'replica_state', 'pid="3"', 'state="diverged"'),
    sentence: /replica of “total” on node 3 has diverged/,
    alert: 'ReplicaDiverged',
    isReady: false,
  },
  'nearly-full-disk': {
    needs: 'small-disk',
    plant: (cluster) => cluster.node(3).ask('fill', { leftBytes: 3 * 2 ** 20 }),
    isInMetrics: above(0, 'replica_warning', 'pid="3"', 'warning="disk-nearly-full"'),
    sentence: /replica of “stock” on node 3 has a nearly full disk/,
    alert: 'ReplicaWarns',
    witness: 3,
    isReady: true,
  },
  'full-disk': {
    needs: 'small-disk',
    plant: (cluster) => cluster.node(3).ask('fill', { leftBytes: 0 }),
    isInMetrics: above(0, 'replica_state', 'pid="3"', 'state="disk-full"'),
    sentence: /replica of “stock” on node 3 cannot write/,
    alert: 'ReplicaNeedsRepair',
    isReady: false,
  },
  'crash-loop': {
    plant: async (cluster) => {
      for (let count = 0; count < 4; count++) await cluster.crash(3)
    },
    isInMetrics: above(2, 'peer_restarts_total', 'peer="3"'),
    sentence: /Node 3 has restarted \d times in/,
    alert: 'PeerRestartsOften',
    witness: 1,
  },
  'flapping-link': {
    plant: async (cluster) => {
      for (let step = 0; step < 8; step++) {
        await cluster.setCut(1, 3, step % 2 === 0)
        await sleep(1_000)
      }
    },
    isInMetrics: above(2, 'links_lost_total', 'pid="1"', 'peer="3"'),
    sentence: /link from node 1 to node 3 has failed \d times in/,
    alert: 'LinkFlaps',
    witness: 1,
  },
  'expiring-envelopes': {
    plant: async (cluster) => {
      await cluster.setCut(2, 3, true)
      await at(2, 'short-ttl')(cluster)
    },
    isInMetrics: above(50, 'dead_letters_total', 'pid="2"', 'reason="expired",outcome="not-delivered",instance'),
    sentence: /Node 2 recently could not send \d+ envelopes/,
    alert: 'EnvelopesExpire',
    witness: 2,
  },
  'full-store': {
    plant: atNode3('full-store'),
    isInMetrics: above(0, 'store_call_errors_total', 'pid="3"', 'code="STORE_FULL"'),
    sentence: /store “stock” has reached 9\d% of its size limit/,
    alert: 'StoreCallsFail',
    witness: 3,
  },
  'failing-job': {
    plant: atNode3('failing-job'),
    isInMetrics: above(0, 'jobs_failed_total', 'pid="3"', 'name="cleanup"'),
    sentence: /job “cleanup” has failed .* on node 3/,
    alert: 'JobFails',
    witness: 3,
  },
  'lost-locks': {
    plant: atNode3('short-lock'),
    isInMetrics: above(0, 'store_locks_lost_total', 'pid="3"'),
    sentence: /lock in the store “stock” was lost .* on node 3/,
    alert: 'LocksLost',
    witness: 3,
  },
  'rejected-messages': {
    plant: atNode3('new-schema'),
    isInMetrics: above(0, 'values_rejected_total', 'pid="3"', 'name="orders"'),
    sentence: /schema of the topic “orders” has rejected \d+ values? on node 3/,
    alert: 'ValuesRejected',
    witness: 3,
  },
  'changing-leader': {
    plant: atNode3('hand-over'),
    isInMetrics: above(4, 'replica_leader_changes_total', 'group="stock"'),
    sentence: /group “stock” has had \d+ leaders in/,
    alert: 'FrequentLeaderChanges',
    witness: 1,
  },
  'slow-disk': {
    plant: atNode3('slow-disk'),
    isInMetrics: above(0, 'replica_warning', 'pid="3"', 'warning="disk-slow"'),
    sentence: /replica of “stock” on node 3 has a slow disk/,
    alert: 'SlowDisk',
    witness: 3,
  },
  'recurring-blocks': {
    plant: atNode3('short-blocks'),
    isInMetrics: above(0.5, 'event_loop_lag_seconds_total', 'pid="3"'),
    sentence: /event loop of node 3 was blocked/,
    alert: 'ProcessStalls',
    witness: 3,
  },
  'slow-listener': {
    plant: async (cluster) => {
      await at(3, 'slow-listener')(cluster)
      await at(1, 'flood-topic')(cluster)
    },
    isInMetrics: above(0, 'topic_messages_missed_total', 'pid="3"'),
    sentence: /Node 3 is a slow consumer: publishers recently dropped/,
    alert: 'ListenerTooSlow',
    witness: 3,
  },
  'wrong-group': {
    plant: atNode3('wrong-group'),
    isInMetrics: above(0, 'store_retries_total', 'pid="3"', 'group="stokc"'),
    sentence: /store “stokc” has left \d+ requests from node 3 unserved/,
    alert: 'StoreDoesNotAnswer',
    witness: 3,
  },
  'lasting-split': {
    needs: 'instances',
    plant: (cluster) => cluster.instances.separate([1, 2], [3, 4]),
    isInMetrics: above(1, 'members', 'state="missing"'),
    sentence: /split into 2 parts: .*pod1 \(\d{10}\), \S+pod2 /,
    alert: ['ClusterSplit', 'JobRunsTwice', 'MembersMissing'],
    witness: 1,
    witnessed: /cannot reach 2 members .*pod3/,
    isReady: true,
  },
  'blocked-pair': {
    needs: 'instances',
    plant: (cluster) => cluster.instances.separate([1], [2]),
    isInMetrics: above(0, 'members', 'state="missing"'),
    sentence: /do not know each other: node \S+pod[12] \S+ and node \S+pod[12] /,
    alert: ['ClusterSplit', 'JobRunsTwice'],
    witness: 2,
    witnessed: /cannot reach a member .*pod1/,
  },
  'silent-dns': {
    needs: 'dns',
    plant: (cluster) => cluster.instances.silenceNameServer(),
    isInMetrics: above(0, 'look_up_failing'),
    sentence: /cannot look up the members at “shop.test” \(no name server answered\)/,
    alert: 'LookUpFails',
    witness: 1,
    isReady: true,
  },
  'large-packets': {
    needs: 'instances',
    plant: (cluster) => cluster.instances.narrowPath(3),
    isInMetrics: above(0, 'paths_down'),
    sentence: /connection for topics, services and jobs between .*pod3.* has failed/,
    alert: 'PathDown',
    witness: 3,
    isReady: true,
  },
  'job-nowhere': {
    plant: async (cluster) => {
      await at(3, 'deaf-job')(cluster)
      await sleep(2_000)
      await at(1, 'next-job')(cluster)
    },
    isInMetrics: above(0, 'jobs_subscribers', 'pid="3"', 'state="stopping"'),
    sentence: /job “sweep” is running nowhere.* on node 3, was aborted/,
    alert: 'JobRunsNowhere',
  },
  certificate: {
    needs: 'tls',
    // A certificate is valid from an hour ago, so its last ten minutes are within the last fifth.
    plant: (cluster) => cluster.issueCertificate(3, 10 / (24 * 60)),
    isInMetrics: (scrape) =>
      valuesOf(scrape, 'certificate_expiry_timestamp_seconds', 'pid="3"').some(
        (seconds) => seconds < Date.now() / 1_000 + 3_600,
      ),
    sentence: /certificate of node 3 expires in [\d.]+ min/,
    alert: 'CertificateExpires',
  },
}
