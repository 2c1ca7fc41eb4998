/** Consensus: Paxos, two-phase commit and an election, each in three processes that are killed. */
import { type ClusterNode, createNode } from 'rx-cluster'
import { type Observable, of } from 'rxjs'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { election } from './election.ts'
import { localConfig } from '../local-config.ts'
import { paxos } from './paxos.ts'
import { twoPhaseCommit } from './two-phase-commit.ts'

/** In their second start the nodes want something else, but they are bound by what they saved. */
const PROTOCOLS: Record<string, (node: ClusterNode, disk: string, start: string) => Observable<unknown>> = {
  paxos: (node, disk, start) => paxos(node, disk, of(`${start} wish of node ${node.pid}`)),
  commit: (node, disk, start) =>
    twoPhaseCommit(node, disk, { begin: node.ready(), canCommit: () => start === 'first' }),
  election,
}

const [, file = '', name = '', start = '', pid, config = '', folder = ''] = process.argv

if (pid === undefined) {
  // The first process has no node. It starts the nodes, and kills them once each has a result.
  for (const name of Object.keys(PROTOCOLS)) {
    const shared = await localConfig(name, 3)
    const folder = await mkdtemp(join(tmpdir(), 'consensus-'))
    for (const start of ['first', 'second']) {
      const args = (pid: number) => [name, start, `${pid}`, JSON.stringify(shared), folder]
      const children = shared.peers.map(({ pid }) => fork(file, args(pid)))
      const results = await Promise.all(children.map((child) => once(child, 'message')))
      console.log(`${name}, ${start} start: ${JSON.stringify(results.map(([result]) => result))}`)
      await Promise.all(children.map((child) => (child.kill('SIGKILL'), once(child, 'exit'))))
    }
    await rm(folder, { recursive: true })
  }
} else {
  const node = await createNode(JSON.parse(config), Number(pid))
  // The protocols expect to lose messages.
  node.deadLetters.subscribe(() => undefined)
  PROTOCOLS[name]?.(node, join(folder, pid), start).subscribe((result) => process.send?.(result))
  process.once('disconnect', () => void node.close())
}
