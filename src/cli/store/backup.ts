/** Writes all keys of a store to a file, and back. */
import { type StoreConnection, type StoreOptions, useStore } from './connection.ts'
import { fromJson, toJson } from '../../codec/json-message.ts'
import { CommandError, writeOutput } from '../errors.ts'
import { formatCount } from '../numbers.ts'
import { readFile } from 'node:fs/promises'

/** What one transaction writes: it has room in a command. */
const BATCH_KEYS = 50
const BATCH_CHARACTERS = 500_000

/** One line of a backup. The first line has the revision instead. */
interface SavedKey {
  readonly key: string
  readonly value: unknown
}

/** Saves the keys of one revision, but for those of leases: their owners write them again. */
export function backup(config: string, file: string, options: StoreOptions): Promise<void> {
  return useStore(config, options, async ({ store, first }) => {
    const entries = await first(store.list(''))
    const kept = entries.filter(({ lease }) => lease === undefined)
    const revision = Math.max(0, ...entries.map((entry) => entry.revision))
    const lines = kept.map(({ key, value }) => JSON.stringify({ key, value: toJson(value) }))
    const head = JSON.stringify({ group: options.group, revision, keys: kept.length })
    await writeOutput(file, `${[head, ...lines].join('\n')}\n`)
    console.log(`${formatCount(kept.length, 'key')} saved, of revision ${revision}`)
  })
}

/** Writes the keys of a backup into a store that is empty, unless `overwrite` is set. */
export async function restore(
  config: string,
  file: string,
  options: StoreOptions & { readonly overwrite?: boolean },
): Promise<void> {
  const keys = await readBackup(file)
  await useStore(config, options, async ({ store, first }) => {
    const present = await first(store.list('', { limit: 1 }))
    if (present.length > 0 && options.overwrite !== true) {
      const advice = 'restore into a new group, or write over the same keys with --overwrite'
      throw new CommandError(`the store has keys: ${advice}`)
    }
    await writeKeys({ store, first }, keys)
    console.log(`${formatCount(keys.length, 'key')} restored`)
  })
}

async function writeKeys(
  { store, first }: Pick<StoreConnection, 'store' | 'first'>,
  keys: readonly (SavedKey & { readonly size: number })[],
): Promise<void> {
  for (let at = 0; at < keys.length;) {
    const then: { readonly put: string; readonly value: unknown }[] = []
    for (let size = 0; then.length < BATCH_KEYS && at < keys.length; at++) {
      const next = keys[at] as (typeof keys)[number]
      size += next.size
      if (then.length > 0 && size > BATCH_CHARACTERS) break
      then.push({ put: next.key, value: next.value })
    }
    await first(store.transact({ then }))
  }
}

/** @throws CommandError that names the line which is no key */
async function readBackup(
  file: string,
): Promise<readonly (SavedKey & { readonly size: number })[]> {
  const text = await readFile(file, 'utf8').catch((error: Error) => {
    throw new CommandError(`cannot read ${file}: ${error.message}`, { cause: error })
  })
  const [, ...lines] = text.trimEnd().split('\n')
  return lines.map((line, index) => {
    try {
      const { key, value } = JSON.parse(line) as SavedKey
      if (typeof key === 'string') return { key, value: fromJson(value), size: line.length }
    } catch {
      // Reported below.
    }
    throw new CommandError(`${file}:${index + 2} is no line of a backup`)
  })
}
