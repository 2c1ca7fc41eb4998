/** Replicated counter: three processes count; all are killed, and the count is on their disks. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createNode } from 'rx-cluster'
import { type StateMachine, fileStorage, openReplica } from 'rx-cluster/raft'
import { lastValueFrom, mergeMap, range } from 'rxjs'
import { localConfig } from '../local-config.ts'

const machine: StateMachine<{ count: number }, number, number> = {
  initial: () => ({ count: 0 }),
  apply: (state, by) => {
    state.count += by
    return state.count
  },
}

/** Adds 1 a hundred times, with ten commands in flight, and reports the count. */
async function runNode(pid: number, configJson: string, folder: string): Promise<void> {
  const node = await createNode(JSON.parse(configJson), pid)
  const storage = fileStorage(folder)
  const counter = openReplica(node, { group: 'counter', members: [1, 2, 3], storage, machine })

  const additions = range(100).pipe(mergeMap(() => counter.propose(1), 10))
  await lastValueFrom(additions)
  const count = await counter.read((state) => state.count)
  process.send?.(count)
}

async function countOf(child: ChildProcess): Promise<number> {
  const [count] = await once(child, 'message')
  return count
}

async function kill(child: ChildProcess): Promise<void> {
  child.kill('SIGKILL')
  await once(child, 'exit')
}

/** The first process has no node. It starts this file once per node, twice on the same disks. */
async function startProcesses(): Promise<void> {
  const config = await localConfig('counter', 3)
  const folder = await mkdtemp(join(tmpdir(), 'counter-'))
  for (const start of ['first', 'second']) {
    const children = config.peers.map(({ pid }) =>
      fork(new URL(import.meta.url), [`${pid}`, JSON.stringify(config), join(folder, `${pid}`)]),
    )
    const counts = await Promise.all(children.map(countOf))
    console.log(`${start} start: counted to ${Math.max(...counts)}`)
    await Promise.all(children.map(kill))
  }
  await rm(folder, { recursive: true })
}

const [pid, configJson = '', folder = ''] = process.argv.slice(2)
if (pid === undefined) await startProcesses()
else await runNode(Number(pid), configJson, folder)
