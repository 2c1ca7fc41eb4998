/** Raft as streams: three processes agree on 100,000 entries, while leaders are killed. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as rx from 'rxjs'
import { localConfig } from '../local-config.ts'
import type { Progress } from './node.ts'

const KILLS = 5
/** The round in which all nodes are killed together. */
const ROUND_OF_ALL = 3

const total = Number(process.argv[2] ?? 100_000)
const config = await localConfig('raft', 3)
const pids = config.peers.map(({ pid }) => pid)
const folder = await mkdtemp(join(tmpdir(), 'raft-'))

const children = new Map<number, ChildProcess>()
const reports = new rx.Subject<Progress>()
/** The latest report of each running node. */
const latest = new Map<number, Progress>()

function start(pid: number): void {
  const args = [`${pid}`, JSON.stringify(config), join(folder, `${pid}`), `${total}`]
  // `npm run example` compiles node.ts to node.js.
  const child = fork(new URL('node.js', import.meta.url), args)
  child.on('message', (progress: Progress) => {
    latest.set(pid, progress)
    reports.next(progress)
  })
  child.on('exit', (code) => {
    if (code) reports.error(new Error(`node ${pid} has failed`))
  })
  children.set(pid, child)
}

async function kill(pid: number): Promise<void> {
  const child = children.get(pid)
  if (child === undefined || child.exitCode !== null) return
  child.kill('SIGKILL')
  await once(child, 'close')
  latest.delete(pid)
}

function until(holds: (progress: Progress) => boolean): Promise<Progress> {
  return rx.firstValueFrom(reports.pipe(rx.filter(holds)))
}

/** Returns the node that has led the latest term. */
function leader(): number {
  const byTerm = [...latest.values()].toSorted((a, b) => b.term - a.term)
  return byTerm[0]?.pid ?? 1
}

try {
  pids.forEach(start)
  for (let round = 1; round <= KILLS; round++) {
    const due = (round * total) / (KILLS + 1)
    const { count } = await until((progress) => progress.count >= due)
    const victims = round === ROUND_OF_ALL ? pids : [leader()]
    console.log(`after ${count} entries: killing node ${victims.join(', ')}`)
    await Promise.all(victims.map(kill))
    victims.forEach(start)
  }

  await until(() => pids.every((pid) => latest.get(pid)?.count === total))
  const checksums = new Set([...latest.values()].map(({ checksum }) => checksum))
  if (checksums.size > 1) throw new Error('the nodes have applied different entries')
  console.log(`all nodes have applied the same ${total} entries`)
} finally {
  await Promise.all(pids.map(kill))
  await rm(folder, { recursive: true })
}
