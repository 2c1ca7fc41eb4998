/** The progress of a backup or restore: a bar on a terminal, and an occasional line elsewhere. */
import type { BackupProgress } from '../../raft/backup/store-link.ts'
import { formatInteger } from '../numbers.ts'
import { renderBar } from '../demo/progress.ts'

const REDRAW_MS = 100
const LINE_MS = 10_000
const CLEAR = '\u001B[2K'

/** Shows the progress of `work`, and erases the bar when it ends. */
export async function withProgress<T>(
  out: NodeJS.WriteStream,
  work: (onProgress: (progress: BackupProgress) => void) => Promise<T>,
): Promise<T> {
  let dueMs = out.isTTY ? 0 : performance.now() + LINE_MS
  const show = ({ phase, keys, total }: BackupProgress): void => {
    if (performance.now() < dueMs) return
    dueMs = performance.now() + (out.isTTY ? REDRAW_MS : LINE_MS)
    const count = `${formatInteger(keys)}${total ? ` of ${formatInteger(total)}` : ''} keys`
    const bar = total ? `${renderBar(Math.min(keys, total), total)}  ` : ''
    const line = `${phase.padEnd(9)} ${bar}${count}`.slice(0, (out.columns || 80) - 1)
    // The cursor returns to the start, so that a warning overwrites the bar.
    out.write(out.isTTY ? `${CLEAR}${line}\r` : `${phase}: ${count}\n`)
  }
  try {
    return await work(show)
  } finally {
    if (out.isTTY) out.write(CLEAR)
  }
}
