/** Replicated counter: three processes count on their disks; all are killed, and the count is there. */
import { type Replica, fileStorage, openReplica } from 'rx-cluster/raft'
import { firstValueFrom, lastValueFrom, mergeMap, range } from 'rxjs'
import { fork } from 'node:child_process'
import { createNode } from 'rx-cluster'
import { join } from 'node:path'
import { localConfig } from '../local-config.ts'
import { mkdtemp } from 'node:fs/promises'
import { once } from 'node:events'
import { tmpdir } from 'node:os'

const [, file = '', pid, config = '', folder = ''] = process.argv

const machine = {
  initial: () => ({ count: 0 }),
  apply: (state: { count: number }, by: number) => (state.count += by),
}

/** Adds 1 a hundred times, with ten commands in flight, and returns the count. */
async function count(counter: Replica<{ count: number }, number, number>): Promise<number> {
  await lastValueFrom(range(100).pipe(mergeMap(() => counter.propose(1), 10)))
  return firstValueFrom(counter.read((state) => state.count))
}

if (pid === undefined) {
  const shared = await localConfig('counter', 3)
  const folders = await mkdtemp(join(tmpdir(), 'counter-'))
  for (const round of ['first', 'second']) {
    const children = shared.peers.map((peer) =>
      fork(file, [`${peer.pid}`, JSON.stringify(shared), join(folders, `${peer.pid}`)]),
    )
    const counts = await Promise.all(children.map((child) => once(child, 'message')))
    console.log(`${round} start: counted to ${Math.max(...counts.flat().filter(Number))}`)
    for (const child of children) child.kill('SIGKILL')
    await Promise.all(children.map((child) => once(child, 'exit')))
  }
} else {
  const node = await createNode(JSON.parse(config), Number(pid))
  const storage = fileStorage(folder)
  count(openReplica(node, { group: 'counter', members: [1, 2, 3], storage, machine })).then(
    (value) => process.send?.(value),
  )
}
