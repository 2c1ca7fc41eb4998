/** Writes that wait for the disk together become one record. */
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
    // Blocks that a later write removes never reach the disk.
    while ((blocks.at(-1)?.first ?? 0) >= from) blocks.pop()
    // Where blocks are left, the truncation removes nothing that is on the disk.
    if (blocks.length === 0 && from < (truncateFrom ?? Infinity)) truncateFrom = from
    if (blocks.length === 0) ({ previousTerm } = write)
    blocks.push(...write.blocks)
  }
  return { ...latest, isRestart, truncateFrom, previousTerm, blocks }
}
