/** Raft as streams: three processes agree on 100,000 entries, while one after the other is killed. */
import { createNode } from 'rx-cluster'
import * as rx from 'rxjs'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { localConfig } from '../local-config.ts'
import { raft } from '../raft.ts'

/** What a node tells the first process. */
type Progress = { pid: number; count: number; checksum: number; term: number }

const KILLS = 5
const WINDOW = 500
const [, file = '', totalText = '100000', pid, config = '', folder = ''] = process.argv
const total = Number(totalText)

if (pid === undefined) {
  // The first process has no node. It starts the nodes, kills them, and compares their results.
  const shared = await localConfig('raft', 3)
  const folder = await mkdtemp(join(tmpdir(), 'raft-'))
  const progress = new rx.Subject<Progress>()
  const latest = new Map<number, Progress>()
  const children = new Map<number, ChildProcess>()
  const start = (pid: number) => {
    const child = fork(file, [totalText, `${pid}`, JSON.stringify(shared), folder])
    child.on('message', (one: Progress) => progress.next(latest.set(pid, one).get(pid) as Progress))
    child.on('exit', (code) => code && progress.error(new Error(`node ${pid} has failed`)))
    children.set(pid, child)
  }
  const kill = async (pid: number) => {
    const child = children.get(pid) as ChildProcess
    child.kill('SIGKILL')
    await once(child, 'close')
    latest.delete(pid)
  }
  const until = (holds: (one: Progress) => boolean) => rx.firstValueFrom(progress.pipe(rx.filter(holds)))
  const pids = shared.peers.map(({ pid }) => pid)
  try {
    pids.forEach(start)
    for (let round = 1; round <= KILLS; round++) {
      const { count } = await until(({ count }) => count >= (round * total) / (KILLS + 1))
      // The leader has led the latest term. Once, all nodes are killed together.
      const [leader] = [...latest.values()].toSorted((a, b) => b.term - a.term)
      const victims = round === 3 ? pids : [leader?.pid ?? 1]
      console.log(`after ${count} entries: killing node ${victims.join(', ')}`)
      await Promise.all(victims.map(kill))
      victims.forEach(start)
    }
    await until(() => pids.every((pid) => latest.get(pid)?.count === total))
    const checksums = new Set([...latest.values()].map(({ checksum }) => checksum))
    if (checksums.size > 1) throw new Error('the nodes have applied different entries')
    console.log(`all nodes have applied the same ${total} entries`)
  } finally {
    await Promise.all(pids.filter((pid) => children.get(pid)?.exitCode === null).map(kill))
    await rm(folder, { recursive: true })
  }
} else {
  const node = await createNode(JSON.parse(config), Number(pid))
  // Raft expects to lose messages.
  node.deadLetters.subscribe(() => undefined)
  process.once('disconnect', () => process.exit())
  const proposals = new rx.Subject<number>()
  const applied = new Set<unknown>()
  let [checksum, term, proposed, isLeading] = [0, 0, 0, false]
  // Each new leader proposes the numbers that it has not applied, so some are in the log twice.
  const propose = () => {
    if (!isLeading) return
    while (proposed < Math.min(total, applied.size + WINDOW))
      if (!applied.has(++proposed)) proposals.next(proposed)
  }
  raft(node, join(folder, pid), proposals).subscribe((output) => {
    if ('leader' in output) {
      // An entry of the new term lets the leader commit the earlier ones.
      ;[term, isLeading] = [output.term, false]
      setImmediate(() => proposals.next(0))
    } else if (output.entry.command === 0) {
      ;[isLeading, proposed] = [output.entry.term === term, 0]
    } else if (!applied.has(output.entry.command)) {
      applied.add(output.entry.command)
      checksum = crc32(`${output.index} ${output.entry.command}`, checksum)
    }
    propose()
  })
  rx.interval(20).subscribe(() => process.send?.({ pid: node.pid, count: applied.size, checksum, term }))
}
