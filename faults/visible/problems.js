/** The problems that `visible` plants, and how each must show. */
import { valuesOf } from './alerts.js'

/**
 * @typedef {object} Problem
 * @property {(cluster: import('./cluster.js').WatchedCluster) => Promise<unknown>} plant
 * @property {(scrape: import('./alerts.js').Scrape) => boolean} isInMetrics
 * @property {RegExp} sentence on the first screen of the dashboard
 * @property {string} alert
 * @property {'small-disk' | 'tls'} [needs]
 * @property {RegExp} [growing] a gauge that keeps rising while the problem lasts
 * @property {boolean} [isReady] what `health` must say at node 3
 */

/** @type {(problem: string) => Problem['plant']} */
const atNode3 = (problem) => (cluster) => cluster.node(3).ask('plant', { problem })
/** @type {(limit: number, name: string, ...labels: string[]) => Problem['isInMetrics']} */
const above =
  (limit, name, ...labels) =>
  (scrape) =>
    valuesOf(scrape, name, ...labels).some((value) => value > limit)
const PRICE = ['pid="3"', 'side="provider"', 'name="price"']

/** @type {Record<string, Problem>} */
export const PROBLEMS = {
  'failing-handler': {
    plant: atNode3('failing'),
    isInMetrics: above(0, 'call_errors_total', ...PRICE, 'code="NO_DATABASE"'),
    sentence: /calls to “price” on node 3 are failing with NO_DATABASE\./,
    alert: 'CallsFail',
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
  certificate: {
    needs: 'tls',
    plant: (cluster) => cluster.issueCertificate(3, 2),
    isInMetrics: (scrape) =>
      valuesOf(scrape, 'certificate_expiry_timestamp_seconds', 'pid="3"').some(
        (seconds) => seconds < Date.now() / 1_000 + 3 * 86_400,
      ),
    sentence: /certificate of node 3 expires in 2 d/,
    alert: 'CertificateExpires',
  },
}
