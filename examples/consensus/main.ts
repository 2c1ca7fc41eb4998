/** Consensus: Paxos, two-phase commit and an election, each in three processes that are killed. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ClusterNode, createNode } from 'rx-cluster'
import { type Observable, of } from 'rxjs'
import { localConfig } from '../local-config.ts'
import { election } from './election.ts'
import { paxos } from './paxos.ts'
import { twoPhaseCommit } from './two-phase-commit.ts'

/** `start` is "first" or "second". */
type Protocol = (node: ClusterNode, disk: string, start: string) => Observable<unknown>

/** At their second start the nodes propose something else, but their saved state binds them. */
const PROTOCOLS: Record<string, Protocol> = {
  paxos: (node, disk, start) => paxos(node, disk, of(`${start} wish of node ${node.pid}`)),
  commit: (node, disk, start) =>
    twoPhaseCommit(node, disk, { begin: node.ready(), canCommit: () => start === 'first' }),
  election,
}

async function resultOf(child: ChildProcess): Promise<unknown> {
  const [result] = await once(child, 'message')
  return result
}

async function kill(child: ChildProcess): Promise<void> {
  child.kill('SIGKILL')
  await once(child, 'exit')
}

/** Starts a protocol twice on the same disks, and kills the nodes once each has a result. */
async function runTwice(name: string): Promise<void> {
  const config = await localConfig(name, 3)
  const folder = await mkdtemp(join(tmpdir(), 'consensus-'))
  for (const start of ['first', 'second']) {
    const children = config.peers.map(({ pid }) => {
      const args = [`${pid}`, JSON.stringify(config), join(folder, `${pid}`), name, start]
      return fork(new URL(import.meta.url), args)
    })
    const results = await Promise.all(children.map(resultOf))
    console.log(`${name}, ${start} start: ${JSON.stringify(results)}`)
    await Promise.all(children.map(kill))
  }
  await rm(folder, { recursive: true })
}

const [pid, configJson = '', disk = '', name = '', start = ''] = process.argv.slice(2)
if (pid === undefined) {
  // The first process has no node. It starts this file once per node.
  for (const each of Object.keys(PROTOCOLS)) await runTwice(each)
} else {
  const node = await createNode(JSON.parse(configJson), Number(pid))
  // Ignore dead letters, because the protocols tolerate lost messages.
  node.deadLetters.subscribe(() => undefined)
  const results = PROTOCOLS[name]?.(node, disk, start)
  results?.subscribe((result) => process.send?.(result))
  process.once('disconnect', () => node.close())
}
