/** `metricsText`: the counters of a node as Prometheus reads them. */
import { BROADCAST } from '../../src/common/model/pid.ts'
import { describe, expect, it } from 'vitest'
import { FLOW_METRICS, NODE_METRICS, PEER_METRICS } from '../../src/observability/metrics.ts'
import { TALLY_METRICS } from '../../src/observability/tally-metrics.ts'
import { CALL_METRICS, STORE_CALL_METRICS } from '../../src/observability/call-metrics.ts'
import { World } from '../node/world.ts'
import { metricsText } from '../../src/observability/metrics-text.ts'
import { parseMetrics, valueOf } from './parse-metrics.ts'
import { readFileSync } from 'node:fs'
import { REPLICA_METRICS } from '../../src/observability/replica-metrics.ts'

describe('metricsText', () => {
  it('has envelopes by their fate, dead letters by reason, and links by state', () => {
    const world = new World()
    const [one, two] = world.cluster(2)
    if (one === undefined || two === undefined) throw new Error('no nodes')
    two.inbox.subscribe()
    one.outbox.next({ pid: 2, msg: 'hello' })
    one.outbox.next({ pid: 7, msg: 'no peer has this pid' })
    one.outbox.next({ pid: 7, msg: 'nor now' })
    one.outbox.next({ pid: 2, msg: () => 'a function' })
    world.run(100)
    one.outbox.next({ pid: 2, msg: 'on its way' })
    const metrics = parseMetrics(metricsText(one))
    const read = (name: string, labels = {}): number | undefined =>
      valueOf(metrics, `rx_cluster_${name}`, { cluster: 'test', pid: '1', ...labels })
    expect(read('envelopes_sent_total')).toBe(5)
    expect(read('envelopes_delivered_total')).toBe(1)
    expect(read('envelopes_dead_total')).toBe(3)
    expect([read('envelopes_queued'), read('envelopes_unacknowledged')].toSorted()).toEqual([0, 1])
    const unknown = { reason: 'unknown-pid', outcome: 'not-delivered' }
    expect(read('dead_letters_total', unknown)).toBe(2)
    expect(read('dead_letters_total', { ...unknown, reason: 'not-encodable' })).toBe(1)
    expect(read('dead_letters_total', { ...unknown, reason: 'queue-full' })).toBe(0)
    expect(read('dead_letters_total', { reason: 'peer-timeout', outcome: 'unknown' })).toBe(0)
    expect(read('links', { state: 'up' })).toBe(1)
    expect(read('links', { state: 'down' })).toBe(0)
    expect(read('peer_sent_total', { peer: '2' })).toBeUndefined()
    world.end()
  })

  it('has the values of each peer where that is wanted', () => {
    const world = new World()
    const [one] = world.cluster(3)
    if (one === undefined) throw new Error('no node')
    one.outbox.next({ pid: BROADCAST, msg: 'hello' })
    one.outbox.next({ pid: 3, msg: 'only you' })
    world.run(1_000)
    const metrics = parseMetrics(metricsText(one, { peers: true }))
    const sent = ['2', '3'].map((peer) =>
      valueOf(metrics, 'rx_cluster_peer_sent_total', { cluster: 'test', pid: '1', peer }),
    )
    expect(sent).toEqual([1, 2])
    world.end()
  })

  it('has the expiry of certificates in seconds, only with TLS', () => {
    const world = new World()
    const node = world.open(1, [1])
    expect(metricsText(node)).not.toMatch(/^rx_cluster_certificate/m)
    const certificate = { expiresAtMs: 5_000, caExpiresAtMs: 9_000, reloadError: undefined }
    const text = metricsText({ ...node, stats: () => ({ ...node.stats(), certificate }) })
    expect(text).toMatch(/"node"} 5\n.*"ca"} 9\n[^]*reload_failed{.*} 0\n/)
    world.end()
  })

  it('escapes the name of a cluster', () => {
    const world = new World()
    const node = world.open(1, [1], { cluster: 'a "b" \\ c\nd' })
    expect(metricsText(node)).toContain('{cluster="a \\"b\\" \\\\ c\\nd",pid="1"}')
    world.end()
  })

  it('refuses what is no node, and an unknown option', () => {
    expect(() => metricsText({} as never)).toThrow(/INVALID_ARGUMENT|expected a node/)
    const world = new World()
    const node = world.open(1, [1])
    expect(() => metricsText(node, { peer: true } as never)).toThrow(/peers/)
    world.end()
  })

  it('has just the metrics that the tables of docs/reference/metrics.md have', () => {
    const world = new World()
    const types = [
      ...metricsText(world.open(1, [1]), { peers: true }).matchAll(/^# TYPE (\w+) (\w+)$/gm),
    ]
    world.end()
    const path = new URL('../../docs/reference/metrics.md', import.meta.url)
    const tables = readFileSync(path, 'utf8').match(/^\| Metrics \|.*\n(?:\|.*\n)+/gm) ?? []
    const cells = tables.join('').match(/^\| `[^|]+/gm) ?? []
    const names = cells.join('').match(/\w+/g)?.map((name) => `rx_cluster_${name}`) ?? []
    // The page states this rule, in place of a type for each metric.
    const typeOf = (name = '') => (name.endsWith('_total') ? 'counter' : name.endsWith('_duration_seconds') ? 'histogram' : 'gauge')
    expect(types).toHaveLength(NODE_METRICS.length + CALL_METRICS.length + FLOW_METRICS.length + REPLICA_METRICS.length + STORE_CALL_METRICS.length + TALLY_METRICS.length + PEER_METRICS.length)
    expect(names.map((name) => `${name} ${typeOf(name)}`).toSorted()).toEqual(
      types.map(([, name, type]) => `${name} ${type}`).toSorted(),
    )
  })
})
