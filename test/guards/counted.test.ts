/** Whatever fails, is dropped or restarts has a metric, or a reason why it needs none. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { ERROR_CODES } from '../../src/common/model/cluster-error.ts'
import { metricsFor } from '../../src/observability/metrics.ts'

/** A metric, or a reason that begins with `none:`, and what it stands for. */
type Table = Readonly<Record<string, string>>

const ERRORS: Table = {
  'rx_cluster.call.errors':
    'REQUEST_TIMEOUT REMOTE_ERROR REPLY_INVALID PEER_DOWN NOT_SERVED KEY_MOVED OVERLOADED CLOSED',
  'rx_cluster.dead_letters': 'NOT_DELIVERED DELIVERY_UNKNOWN',
  'rx_cluster.events':
    'ADDRESS_IN_USE BIND_FAILED DESCRIPTORS_EXHAUSTED DISCOVERY_FAILED PEER_INVALID',
  'rx_cluster.certificate.reload_failed': 'CERTIFICATE_INVALID',
  'rx_cluster.store.call.errors':
    'STORE_FULL PROPOSAL_UNKNOWN COMMAND_FAILED GROUP_REPLACED REVISION_COMPACTED REPLICA_REMOVED',
  'rx_cluster.values_rejected': 'VALUE_INVALID',
  'rx_cluster.store.locks_lost': 'LOCK_LOST',
  'rx_cluster.store.leases_lost': 'LEASE_LOST',
  'rx_cluster.replica.snapshots_failed': 'SNAPSHOT_FAILED',
  'rx_cluster.replica.state':
    'STORAGE_LOCKED STORAGE_FOREIGN STORAGE_VERSION STORAGE_CORRUPT STORAGE_FAILED INVARIANT_VIOLATED',
  'none: the node does not start, so it has no metrics':
    'CONFIG_UNREADABLE CONFIG_NOT_JSON CONFIG_INVALID PID_NOT_IN_CONFIG INSECURE_BIND ' +
    'INSECURE_CONNECT INSECURE_ADMIT KEY_FILE_UNREADABLE KEY_FILE_EXPOSED KEY_INVALID KEY_IS_PUBLIC ' +
    'KEY_MISMATCH CLUSTER_SECRET_INVALID KEYS_MISSING KEYS_CONFLICT TRANSPORT_UNAVAILABLE ' +
    'NOT_ADMITTED NO_ANSWER',
  'none: a mistake in the program, thrown where it is made': 'INVALID_ARGUMENT PEER_ADDRESS_UNKNOWN',
  'none: the end of a wait that the caller has set; `links` shows the cause': 'NOT_READY',
  'none: the answer to a caller who has limited the wait for a lock': 'LOCK_BUSY',
  'none: an operator has no node, and errors its own stream': 'QUORUM_UNREACHABLE BUFFER_FULL',
  'none: the answer to the person who has asked for this one operation':
    'CHANGE_INVALID CHANGE_IN_PROGRESS CHANGE_FAILED TRANSFER_FAILED BACKUP_INVALID RESTORE_FAILED',
  'none: only tests raise it':
    'CHECK_FAILED FAULT_INVALID PLAN_INVALID NONDETERMINISTIC RXJS_UNSUPPORTED RECORDING_INVALID',
}

const NODE_EVENTS: Table = {
  'rx_cluster.links_lost': 'link',
  'rx_cluster.peer_restarts': 'peer-restarted',
  'rx_cluster.event_loop.lag': 'event-loop-lag',
  'rx_cluster.events':
    'bound bind-failed link-failed accepted-by-peer refused-by-peer refused-peer bad-frame ' +
    'admit-failed peers-refused discovery-failed pid-taken outbox-error inbox-unobserved closed',
}

const REPLICA_EVENTS: Table = {
  'rx_cluster.replica.messages_ignored': 'message-ignored',
  'rx_cluster.replica.snapshots_failed': 'snapshot-failed',
  'rx_cluster.replica.state_mismatches': 'state-mismatch',
  'rx_cluster.replica.state_repairs': 'state-repaired',
}

const DEAD_REASONS: Table = {
  'rx_cluster.dead_letters':
    'invalid unknown-pid self not-encodable too-large too-complex queue-full expired cancelled ' +
    'peer-removed peer-restarted peer-timeout unsupported rejected closed',
}

/** Returns the first group of each match in the declaration of a type. */
function membersOf(file: string, type: string, pattern: RegExp): string[] {
  const source = readFileSync(new URL(`../../src/${file}`, import.meta.url), 'utf8')
  const [declaration = ''] = source.slice(source.indexOf(`export type ${type} =`)).split('\n\n')
  return [...declaration.matchAll(pattern)].map(([, name]) => name as string)
}

const TYPE = /readonly type: '([\w-]+)'/g

it.each([
  ['error code', ERRORS, ERROR_CODES],
  ['event of a node', NODE_EVENTS, membersOf('common/model/node-event.ts', 'NodeEvent', TYPE)],
  ['event of a replica', REPLICA_EVENTS, membersOf('raft/replication/replica.ts', 'ReplicaEvent', TYPE)],
  ['dead letter', DEAD_REASONS, membersOf('common/model/dead-letter.ts', 'DeadReason', /\| '([\w-]+)'/g)],
])('lists each %s once, under a metric that exists or a reason', (_, table, all) => {
  const metrics = new Set(metricsFor(false).map(({ name }) => name))
  const listed = Object.values(table).flatMap((names) => names.split(' '))
  expect(listed.toSorted()).toEqual([...all].sort())
  const counters = Object.keys(table).filter((key) => !key.startsWith('none: '))
  expect(counters.filter((name) => !metrics.has(name))).toEqual([])
})

it('gives each alert a severity and a summary', () => {
  const rules = readFileSync(new URL('../../examples/deploy/alerts.yaml', import.meta.url), 'utf8')
  const alerts = rules.split('- alert: ').slice(1)
  const isWhole = (rule: string) => /severity: (critical|warning)\n/.test(rule) && /summary: '.+'/.test(rule)
  expect(alerts.length).toBeGreaterThan(30)
  expect(alerts.filter((rule) => !isWhole(rule))).toEqual([])
})
