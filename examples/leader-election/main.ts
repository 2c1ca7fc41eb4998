/** Leader election: three processes elect a leader; it is killed, and the others elect another. */
import { fork } from 'node:child_process'
import { createNode } from 'rx-cluster'
import { localConfig } from '../local-config.ts'
import { type ElectionState, elect } from './elect.ts'

const NODES = 3

/** The first process has no node. It starts this file once per node, and kills each leader. */
async function startProcesses(): Promise<void> {
  const config = await localConfig('election', NODES)
  const followersByTerm = new Map<number, number>()
  let alive = NODES

  const children = config.peers.map(({ pid }) => {
    const child = fork(new URL(import.meta.url), [`${pid}`, JSON.stringify(config)])
    child.on('message', (state: ElectionState) => onState(pid, state))
    return child
  })

  function onState(pid: number, { leader, term }: ElectionState): void {
    if (leader === undefined) return
    console.log(`node ${pid}: in term ${term} node ${leader} leads`)
    const followers = (followersByTerm.get(term) ?? 0) + 1
    followersByTerm.set(term, followers)
    if (followers === alive) killLeader(leader)
  }

  function killLeader(leader: number): void {
    console.log(`node ${leader} is killed`)
    children[leader - 1]?.kill('SIGKILL')
    alive -= 1
    // One node of three is no majority, so the example ends.
    if (alive === 1) children.forEach((child) => child.kill())
  }
}

async function runNode(pid: number, configJson: string): Promise<void> {
  const node = await createNode(JSON.parse(configJson), pid)
  elect(node).subscribe((state) => process.send?.(state))
}

const [pid, configJson = ''] = process.argv.slice(2)
if (pid === undefined) await startProcesses()
else await runNode(Number(pid), configJson)
