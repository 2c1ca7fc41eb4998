/** `store backup` and `store restore`. */
import { type StoreOptions, useStore } from './connection.ts'
import type { BackupOptions, BackupProgress } from '../../raft/backup/store-link.ts'
import { backupStore } from '../../raft/backup/backup-store.ts'
import { constants } from 'node:os'
import { formatCount, formatInteger } from '../numbers.ts'
import { isStandardOutput } from '../../raft/backup/safe-files.ts'
import { jsonLine } from '../../common/base/escape-text.ts'
import { restoreStore } from '../../raft/backup/restore-store.ts'
import { renderBar } from '../demo/progress.ts'

const REDRAW_MS = 100
const LINE_MS = 10_000
const CLEAR = '\u001B[2K'

const SIGNALS = ['SIGINT', 'SIGTERM'] as const

/** Saves the keys at one revision, except leased keys. */
export function backup(
  config: string,
  file: string,
  options: StoreOptions & { readonly local?: boolean; readonly force?: boolean },
): Promise<void> {
  const print = printerBeside(file)
  return useStore(config, options, async ({ store }) => {
    const read = options.local === true ? 'local' : undefined
    const saved = await supervise(options, (shared) =>
      backupStore(store, file, { ...shared, read, force: options.force }),
    )
    if (saved === undefined) return
    const text = `${formatCount(saved.keys, 'key')} saved at revision ${saved.revision}`
    const rest = saved.leasedKeys ? `; ${leftOutText(saved.leasedKeys)}` : ''
    print(options.json === true ? jsonLine(saved) : text + rest)
  })
}

/** Describes how many keys a backup or a recovery has omitted. */
export function leftOutText(leasedKeys: number): string {
  return `${formatCount(leasedKeys, 'leased or expiring key')} left out`
}

/** Writes the keys of a backup into a store that is empty, unless `overwrite` is set. */
export function restore(
  config: string,
  file: string,
  options: StoreOptions & { readonly overwrite?: boolean },
): Promise<void> {
  return useStore(config, options, async ({ store }) => {
    const { overwrite, json } = options
    const done = await supervise(options, (shared) =>
      restoreStore(store, file, { ...shared, overwrite }),
    )
    if (done === undefined) return
    const rest = done.expiredKeys ? `; ${formatCount(done.expiredKeys, 'key')} had expired` : ''
    console.log(json === true ? jsonLine(done) : `${formatCount(done.keys, 'key')} restored${rest}`)
  })
}

/** Returns the function that prints a command's report: to stderr if the backup goes to stdout. */
export function printerBeside(backup: string): (text: string) => void {
  return isStandardOutput(backup) ? console.error : console.log
}

/**
 * Runs `work` with a progress display. On SIGINT or SIGTERM, lets `work` clean up, and returns
 * undefined.
 */
async function supervise<T>(
  { timeout: timeoutMs }: StoreOptions,
  work: (options: BackupOptions) => Promise<T>,
): Promise<T | undefined> {
  const controller = new AbortController()
  const { signal } = controller
  const stop = (name: NodeJS.Signals): void => controller.abort(name)
  for (const name of SIGNALS) process.once(name, stop)
  try {
    return await withProgress(process.stderr, (onProgress) =>
      work({ timeoutMs, signal, onProgress }),
    )
  } catch (error) {
    if (error !== signal.reason) throw error
    console.error(`interrupted by ${error}`)
    process.exitCode = 128 + constants.signals[error as NodeJS.Signals]
    return undefined
  } finally {
    for (const name of SIGNALS) process.off(name, stop)
  }
}

/** Shows the progress of `work`: a bar on a terminal, and an occasional line elsewhere. */
async function withProgress<T>(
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
    // End with `\r`, so that a warning overwrites the bar.
    out.write(out.isTTY ? `${CLEAR}${line}\r` : `${phase}: ${count}\n`)
  }
  try {
    return await work(show)
  } finally {
    if (out.isTTY) out.write(CLEAR)
  }
}
