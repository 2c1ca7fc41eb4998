/** What the gate may leave to the full run. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { FULL_ONLY } from '../../.ci/full-only.js'
import { ROOT } from './sources.ts'

/** The gate's rolling upgrade adds requests, presence, retained topics and maps. */
const ON_REAL_PROCESSES = {
  envelopes: 'test/cli/demo',
  ZeroMQ: 'test/node/transports/zmq/zmq-process',
  TLS: 'test/docs/tls',
  NATS: 'test/discovery/joining/bus/nats',
  keys: 'tools/faults/test/rotation',
  discovery: 'test/examples/deploy/store-recipe',
  services: 'test/services/flow/streams/busy',
  topics: 'test/services/flow/topics/offline-queues',
  'Raft, the store and locks': 'test/raft/store/tutorial',
  backups: 'test/raft/backup/how-to',
  'durable files': 'test/common/files/killed-process',
  recordings: 'test/dashboard/browser',
  explore: 'test/testing/explore/search/stuck-worker',
  NestJS: 'test/nestjs/processes',
  'Socket.IO': 'test/socket-io/processes',
  browsers: 'test/examples/browsers',
  metrics: 'test/cli/metrics-server',
  OpenTelemetry: 'test/otel/processes',
  'the dashboard': 'test/dashboard/browser',
  'the wire protocol': 'test/examples/python',
}

it('each file that the gate leaves out exists', () => {
  expect(FULL_ONLY.filter((path) => !existsSync(join(ROOT, path)))).toEqual([])
})

it.each(Object.entries(ON_REAL_PROCESSES))('the gate tests %s on real processes', (_, name) => {
  const path = `${name}.slow.test.ts`
  expect(existsSync(join(ROOT, path)), path).toBe(true)
  expect(FULL_ONLY).not.toContain(path)
})
