/** Real nodes on the memory transport, and the warnings that they cause. */
import { type Observable, firstValueFrom } from 'rxjs'
import { onTestFinished, vi } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { warnOfAwaitedCalls, warnedCalls } from '../../src/common/runtime/unused-calls.ts'
import { type ClusterNode, type NodeOptions, createNode } from '../../src/index.ts'
import { type StateMachine, fileStorage, openReplica, openStore } from '../../src/raft.ts'

let clusters = 0

/** Opens a cluster with a name of its own, which closes after the test. */
export async function openNodes(count: number, options: NodeOptions = {}) {
  const cluster = `habits-${clusters++}`
  const peers = Array.from({ length: count }, (_, at) => ({
    pid: at + 1,
    endpoint: `inproc://${cluster}-${at}`,
  }))
  const nodes = await Promise.all(
    peers.map(({ pid }) => createNode({ cluster, peers }, pid, options)),
  )
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))))
  await Promise.all(nodes.map((node) => firstValueFrom(node.ready())))
  return nodes as [ClusterNode, ClusterNode, ClusterNode, ClusterNode]
}

/** Collects the warnings of this test, as if the process had had none. */
export function collectWarnings(): string[] {
  const warnings: string[] = []
  const spy = vi
    .spyOn(process, 'emitWarning')
    .mockImplementation((text) => void warnings.push(`${text}`))
  warnedCalls.clear()
  onTestFinished(() => spy.mockRestore())
  return warnings
}

export const alone = (node: ClusterNode) => ({
  members: [node.pid],
  electionTimeoutMs: 50,
  storage: fileStorage(tempFolder()),
})

export const storeOn = (node: ClusterNode) => openStore(node, { group: 's', ...alone(node) })

export const COUNTER = {
  initial: () => ({ total: 0 }),
  apply: (state: { total: number }, by: number) => (state.total += by),
}

export const replicaOn = <S, C, R>(node: ClusterNode, machine: StateMachine<S, C, R>) =>
  openReplica(node, { group: 'g', machine, ...alone(node) })

/** Resolves with the first value, and stays subscribed. */
export const opened = <T>(source: Observable<T>) =>
  new Promise<T>((next, error) => source.subscribe({ next, error }))

export const nextTurn = () => new Promise((resolve) => setImmediate(resolve))

/** As if the time to subscribe had passed for every awaited call. */
export const afterGrace = () => nextTurn().then(() => warnOfAwaitedCalls(undefined, true))

export const until = (holds: () => unknown) => vi.waitUntil(holds, { timeout: 30_000, interval: 5 })
