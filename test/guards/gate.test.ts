/** What the gate may leave to the full run. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { FULL_ONLY } from '../../.ci/full-only.js'
import { ROOT } from './sources.ts'

/** The gate's rolling upgrade adds requests, presence, retained topics and maps. */
const ON_REAL_PROCESSES = {
  envelopes: 'cli/demo',
  ZeroMQ: 'node/transports/zmq/zmq-process',
  TLS: 'docs/tls',
  NATS: 'discovery/joining/bus/nats',
  keys: 'faults/rotation',
  discovery: 'deploy/store-recipe',
  services: 'services/flow/streams/busy',
  topics: 'services/flow/topics/offline-queues',
  'Raft, the store and locks': 'raft/store/tutorial',
  backups: 'raft/backup/how-to',
  'durable files': 'common/files/killed-process',
  recordings: 'dashboard/browser',
  explore: 'testing/explore/search/stuck-worker',
  NestJS: 'nestjs/processes',
  'Socket.IO': 'socket-io/processes',
  browsers: 'examples/browsers',
  metrics: 'cli/metrics-server',
  OpenTelemetry: 'otel/processes',
  'the dashboard': 'dashboard/browser',
  'the wire protocol': 'examples/python',
}

it('each file that the gate leaves out exists', () => {
  expect(FULL_ONLY.filter((path) => !existsSync(join(ROOT, path)))).toEqual([])
})

it.each(Object.entries(ON_REAL_PROCESSES))('the gate tests %s on real processes', (_, name) => {
  const path = `test/${name}.slow.test.ts`
  expect(existsSync(join(ROOT, path)), path).toBe(true)
  expect(FULL_ONLY).not.toContain(path)
})
