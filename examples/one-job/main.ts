/** One job: three nodes are ready to run it, one does, and the next one takes over when it ends. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ClusterNode, createNode } from 'rx-cluster'
import { fileStorage, openStore } from 'rx-cluster/raft'
import { concatMap, interval, lastValueFrom, map, merge, take, takeUntil, tap } from 'rxjs'
import { localConfig } from '../local-config.ts'

const config = await localConfig('one-job', 3)
const folder = await mkdtemp(join(tmpdir(), 'job-'))
const nodes = await Promise.all(config.peers.map(({ pid }) => createNode(config, pid)))

function job(node: ClusterNode) {
  return interval(100).pipe(map((step) => ({ node, step })))
}

/** Every node subscribes to this, and one at a time runs the job. */
function offerToRun(node: ClusterNode) {
  const storage = fileStorage(join(folder, `${node.pid}`))
  const store = openStore(node, { group: 'jobs', members: [1, 2, 3], storage })
  return store.singleton('report', () => job(node), { ttlMs: 3_000 }).pipe(takeUntil(store.closing))
}

// Close the node that runs the job after three steps. Another node then restarts the job.
const steps = merge(...nodes.map(offerToRun)).pipe(
  take(5),
  tap(({ node, step }) => console.log(`node ${node.pid}: step ${step}`)),
  concatMap(async ({ node }, index) => {
    if (index === 2) await node.close()
  }),
)
await lastValueFrom(steps)

await Promise.all(nodes.map((node) => node.close()))
await rm(folder, { recursive: true })
