/** One job: three nodes are ready to run it, one does, and the next one takes over when it ends. */
import { type ClusterNode, createNode } from 'rx-cluster'
import { concatMap, from, interval, lastValueFrom, map, merge, take, takeUntil, tap } from 'rxjs'
import { fileStorage, openStore } from 'rx-cluster/raft'
import { join } from 'node:path'
import { localConfig } from '../local-config.ts'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'

const config = await localConfig('one-job', 3)
const folder = await mkdtemp(join(tmpdir(), 'job-'))
const nodes = await Promise.all(config.peers.map(({ pid }) => createNode(config, pid)))

/** Runs the job while this node has it: subscribing is enough, on every node. */
const run = (node: ClusterNode) => {
  const storage = fileStorage(join(folder, `${node.pid}`))
  const store = openStore(node, { group: 'jobs', members: [1, 2, 3], storage })
  const job = () => interval(100).pipe(map((step) => ({ pid: node.pid, step })))
  return store.singleton('report', job, { ttlMs: 3_000 }).pipe(takeUntil(store.closing))
}

// The first one that has it is closed after three steps, and another one begins anew.
const steps = merge(...nodes.map(run)).pipe(
  take(5),
  tap(({ pid, step }) => console.log(`node ${pid}: step ${step}`)),
  concatMap((done, index) => {
    const owner = nodes.find((node) => node.pid === done.pid)
    return index === 2 ? from(owner?.close() ?? []).pipe(map(() => done)) : [done]
  }),
)
await lastValueFrom(steps)
await Promise.all(nodes.map((node) => node.close()))
