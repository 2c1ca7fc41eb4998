// @ts-check
/** A database that all instances share, and one instance's cache of it, by the manual's recipe. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineTopic, listen, publishOne } from 'rx-cluster'
import { z } from 'zod'

/** Each of the four instances writes its own range of the keys, and reads all of them. */
const RANGES = 4
/** A writer moves on to the next key of its range after this time, which is that between its writes. */
const NEXT_KEY_MS = 500
/** A key is written every 100 s. That outlasts each event, so no later write refreshes a stale entry. */
const KEYS_PER_RANGE = 200
/** The reply of a database in the same data centre takes about this long. */
const REPLY_MS = 2

const KEYS = Array.from({ length: RANGES * KEYS_PER_RANGE }, (_, key) => key)
const Changed = defineTopic({ name: 'changed', value: z.number() })

/**
 * Opens the cache, and keeps it full.
 *
 * @param {import('rx-cluster').ClusterNode} node
 * @param {string} folder the database, with a file for each key. No fault of the network touches it
 * @param {number} range the range of keys that this instance writes
 */
export function openCache(node, folder, range) {
  /** @type {Map<number, Promise<string | undefined>>} */
  const cache = new Map()
  const clear = () => cache.clear()
  listen(node, Changed, 'key', { ready: clear, missed: clear }).subscribe(({ msg }) => cache.delete(msg))

  /** @param {number} key */
  function readDatabase(key) {
    const file = join(folder, `${key}`)
    return existsSync(file) ? readFileSync(file, 'utf8') : undefined
  }

  /** @param {number} key */
  function readCache(key) {
    if (!cache.has(key)) cache.set(key, sleep(REPLY_MS, readDatabase(key)))
    return cache.get(key)
  }

  // Only an entry that is in the cache at a write can become stale.
  setInterval(() => KEYS.forEach(readCache), NEXT_KEY_MS)

  return {
    /** Writes a value to the database, and then invalidates its key. @param {string} value */
    write(value) {
      const key = range * KEYS_PER_RANGE + (Math.floor(Date.now() / NEXT_KEY_MS) % KEYS_PER_RANGE)
      // Renaming is atomic, so that no reader finds half a value.
      const draft = join(folder, `draft-${process.pid}`)
      writeFileSync(draft, value)
      renameSync(draft, join(folder, `${key}`))
      publishOne(node, Changed, 'key', key)
    },

    /** Returns the values of the database that the cache does not show. */
    async findStale() {
      const stored = KEYS.map(readDatabase)
      const cached = await Promise.all(KEYS.map(readCache))
      return stored.filter((value, key) => value !== undefined && value !== cached[key])
    },
  }
}
