/** `store backup` and `store restore`. */
import { type StoreOptions, useStore } from './connection.ts'
import type { BackupOptions } from '../../backup/store-link.ts'
import { backupStore } from '../../backup/backup-store.ts'
import { constants } from 'node:os'
import { formatCount } from '../numbers.ts'
import { jsonLine } from '../../base/escape-text.ts'
import { restoreStore } from '../../backup/restore-store.ts'
import { withProgress } from './progress-bar.ts'

const SIGNALS = ['SIGINT', 'SIGTERM'] as const

/** Saves the keys of one revision, but for those of leases: their owners write them again. */
export function backup(
  config: string,
  file: string,
  options: StoreOptions & { readonly local?: boolean },
): Promise<void> {
  return useStore(config, options, async ({ store }) => {
    const read = options.local === true ? 'local' : undefined
    const saved = await supervise(options, (shared) =>
      backupStore(store, file, { ...shared, read }),
    )
    if (saved === undefined) return
    const text = `${formatCount(saved.keys, 'key')} saved, of revision ${saved.revision}`
    const print = file === '/dev/stdout' ? console.error : console.log
    print(options.json === true ? jsonLine(saved) : text)
  })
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
    console.log(json === true ? jsonLine(done) : `${formatCount(done.keys, 'key')} restored`)
  })
}

/** Shows progress, and lets the work clean up after ^C; returns undefined then. */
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
    console.error(`stopped by ${error} before it was done`)
    process.exitCode = 128 + constants.signals[error as NodeJS.Signals]
    return undefined
  } finally {
    for (const name of SIGNALS) process.off(name, stop)
  }
}
