/** Merges the writes that are waiting for the disk into one record (group commit). */
import type { EntryBlock } from '../../consensus/raft/raft-log.ts'
import type { LogWrite } from '../../consensus/log/saved-state.ts'

/**
 * Returns one write that has the effect of all of them, in order.
 *
 * @param writes at least one
 */
export function mergeWrites(writes: readonly LogWrite[]): LogWrite {
  const latest = writes.at(-1) as LogWrite
  if (writes.length === 1) return latest
  let blocks: EntryBlock[] = []
  let truncateFrom: number | undefined
  let isRestart = false
  let previousTerm = 0
  for (const write of writes) {
    if (write.isRestart) {
      isRestart = true
      blocks = []
      truncateFrom = undefined
    }
    const from = write.truncateFrom ?? Infinity
    // Drop pending blocks that this write truncates, so that they never reach the disk.
    while ((blocks.at(-1)?.first ?? 0) >= from) blocks.pop()
    // Record the truncation only if no pending blocks remain. Otherwise it removes nothing that is
    // on the disk.
    if (blocks.length === 0 && from < (truncateFrom ?? Infinity)) truncateFrom = from
    if (blocks.length === 0) ({ previousTerm } = write)
    blocks.push(...write.blocks)
  }
  return { ...latest, isRestart, truncateFrom, previousTerm, blocks }
}

/** Returns how many leading writes fit into `bytesMax` bytes of entries, but at least 1. */
export function countWithin(writes: readonly LogWrite[], bytesMax: number): number {
  let sum = 0
  const excess = writes.findIndex(({ blocks }) => {
    for (const { bytes } of blocks) sum += bytes.length
    return sum > bytesMax
  })
  return excess < 0 ? writes.length : Math.max(1, excess)
}
