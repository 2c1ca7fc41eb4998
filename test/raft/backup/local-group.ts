/** Replicas in this process, with real folders. */
import { join } from 'node:path'
import { firstValueFrom as first } from 'rxjs'
import { expect, onTestFinished } from 'vitest'
import { type ClusterNode, createNode } from '../../../src/index.ts'
import { type Store, connectStore, fileStorage, openReplica, openStore } from '../../../src/raft.ts'
import type { StateMachine } from '../../../src/raft.ts'
import { directory } from '../../cli/command.ts'

let clusters = 0

export async function localGroup(limits = {}) {
  const folder = await directory()
  const name = `backup-${clusters++}`
  const peers = [1, 2, 3, 4, 9].map((pid) => ({ pid, endpoint: `inproc://${name}-${pid}` }))
  const nodes = new Map<number, ClusterNode>()
  for (const { pid } of peers) nodes.set(pid, await createNode({ peers, ...limits }, pid))
  onTestFinished(async () => {
    await Promise.all([...nodes.values()].map((node) => node.close()))
    await folder[Symbol.asyncDispose]()
  })
  const path = (...names: string[]) => join(folder.path, ...names)
  const setup = (dir: string, pid: number) => ({
    group: dir,
    members: [pid],
    storage: fileStorage(path(dir, `${pid}`)),
  })
  return {
    path,
    store: (dir: string, options = {}, pid = 1) =>
      openStore(nodes.get(pid)!, { ...setup(dir, pid), ...options }),
    replica: <S, C>(dir: string, machine: StateMachine<S, C>, options = {}, pid = 1) =>
      openReplica(nodes.get(pid)!, { ...setup(dir, pid), machine, ...options }),
    client: (group: string, members = [1]) => connectStore(nodes.get(9)!, { group, members }),
  }
}

export async function contentOf(store: Store) {
  return Object.fromEntries((await first(store.list(''))).map(({ key, value }) => [key, value]))
}

export const failure = (code: string, text: string) => ({
  code,
  message: expect.stringContaining(text),
})

/** A backup as 0.2.0 writes it. */
export function unversioned(keys: number, value: unknown = 1) {
  const lines = Array.from({ length: keys }, (_, at) => ({ key: `k/${at}`, value }))
  return [{ group: 'store', revision: keys, keys }, ...lines]
    .map((line) => `${JSON.stringify(line)}\n`)
    .join('')
}
