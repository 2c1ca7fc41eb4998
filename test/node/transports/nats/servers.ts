/** Servers, connections and nodes that end with their test. */
import { connect } from '@nats-io/transport-node'
import { type Observable, firstValueFrom } from 'rxjs'
import { describe, expect, onTestFinished, vi } from 'vitest'
import { type ClusterNode, type ConfigInput, type NodeOptions, createNode } from 'rx-cluster'
import * as harness from '../../../../tools/harness/nats.js'

export const { authorization, startNats, startNatsCluster } = harness
const absence = harness.natsAbsence()

const SKIP_NOTE = absence === undefined ? '' : ` (skipped: ${absence})`
export const withNats = (title: string, ...rest: [() => void] | [object, () => void]) =>
  describe.skipIf(absence !== undefined)(title + SKIP_NOTE, ...(rest as [object, () => void]))

export async function server(settings = '') {
  const started = await startNats(settings)
  onTestFinished(() => started.close())
  return started
}

export async function client(url: string, options = {}) {
  const connection = await connect({ servers: url, ...options })
  onTestFinished(() => connection.close())
  return connection
}

export function configOf(url: string, pids = [1, 2], nats = {}) {
  const peers = pids.map((pid) => ({ pid, endpoint: `nats://node-${pid}` }))
  return { cluster: 'orders', peers, nats: { servers: [url], ...nats }, closeTimeoutMs: 200 }
}

export async function open(config: ConfigInput | string, pid: number, options?: NodeOptions) {
  const node = await createNode(config, pid, options)
  onTestFinished(() => node.close())
  return node
}

export function collect<T>(source: Observable<T>): T[] {
  const values: T[] = []
  source.subscribe((value) => values.push(value))
  return values
}

export const eventually = (check: () => unknown) =>
  vi.waitFor(check, { timeout: 45_000, interval: 20 })

export const deliver = (node: ClusterNode, pid: number, msg: unknown) =>
  firstValueFrom(node.deliver({ pid, msg }))

export const failure = (code: string, message: string | RegExp) => ({
  code,
  message: expect.stringMatching(message),
})
