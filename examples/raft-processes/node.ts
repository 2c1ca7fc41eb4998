/** One process of `main.ts`. While it leads, it proposes the numbers from 1 to `total`. */
import { crc32 } from 'node:zlib'
import { createNode } from 'rx-cluster'
import * as rx from 'rxjs'
import { raft } from '../raft.ts'

/** What a node reports. `term` is the latest term in which the node was the leader. */
export type Progress = { pid: number; count: number; checksum: number; term: number }

/** How far the proposals may be ahead of the applied numbers. */
const WINDOW = 500
/** The first command of each term. It lets the leader commit the entries of earlier terms. */
const NO_OP = 0

const [pid, configJson = '', disk = '', total] = process.argv.slice(2)
const node = await createNode(JSON.parse(configJson), Number(pid))
// Ignore dead letters, because Raft tolerates lost messages.
node.deadLetters.subscribe(() => undefined)
process.once('disconnect', () => process.exit())

const proposals = new rx.Subject<number>()
const applied = new Set<unknown>()
let checksum = 0
let ledTerm = 0
let lastProposed = 0
/** True from the commit of this node's own no-op until the next leader's no-op. */
let mayPropose = false

function onElected(term: number): void {
  ledTerm = term
  mayPropose = false
  setImmediate(() => proposals.next(NO_OP))
}

function onCommitted(index: number, term: number, command: unknown): void {
  if (command === NO_OP) {
    mayPropose = term === ledTerm
    lastProposed = 0
  } else if (!applied.has(command)) {
    applied.add(command)
    checksum = crc32(`${index} ${command}`, checksum)
  }
}

/** Proposes the numbers not applied yet. After a leader change, some are in the log twice. */
function proposeMore(): void {
  while (lastProposed < Math.min(Number(total), applied.size + WINDOW)) {
    lastProposed += 1
    if (!applied.has(lastProposed)) proposals.next(lastProposed)
  }
}

raft(node, disk, proposals).subscribe((output) => {
  if ('leader' in output) onElected(output.term)
  else onCommitted(output.index, output.entry.term, output.entry.command)
  if (mayPropose) proposeMore()
})

rx.interval(20).subscribe(() => {
  const progress: Progress = { pid: node.pid, count: applied.size, checksum, term: ledTerm }
  process.send?.(progress)
})
