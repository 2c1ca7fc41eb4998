/**
 * A database that all servers share, and a cache of it in each, as "Invalidate a cache" in the manual
 * describes. A cache reloads at once, which gives a lost invalidation the longest time to do harm.
 */
import * as rx from 'rx-cluster'
import { interval, takeUntil } from 'rxjs'

/** Enough that no later write of a key repairs a stale entry before it is judged. */
const KEYS = 2_000
const WRITE_EVERY_MS = 400
/** Above the time that an invalidation takes without a fault. Newer writes are not judged. */
const UNDER_WAY_MS = 10_000
/** A writer counts as heard again after this many of its writes, which span two heartbeats. */
const HEARD_AGAIN_WRITES = 5

const Changed = rx.defineTopic({ name: 'changed', value: Number.isInteger })

const hasEnded = ({ crashedMs, closingMs }) => (crashedMs ?? closingMs) !== undefined

/**
 * Starts the cache and the writes of a server. The value of a key is its latest write. `plain` is a
 * second cache, which has no heartbeats.
 */
export function startCache(self) {
  const { node, history } = self
  const { world, database, writes } = history
  const cache = (self.cache = { values: new Map(database), plain: new Map(database), heard: new Set() })
  const reload = () => (cache.values = new Map(database))
  const missed = () => (cache.plain = new Map(reload()))
  self.rx.listen(node, Changed, 'key', { missed }).subscribe(({ msg: number }) => {
    const { key } = writes[number]
    for (const values of [cache.values, cache.plain]) values.set(key, database.get(key))
    cache.heard.add(number)
  })
  self.gapEnds(node).subscribe(reload)

  function write() {
    const number = writes.length
    writes.push({ number, key: number % KEYS, writer: self, atMs: world.nowMs })
    database.set(number % KEYS, writes[number])
    self.rx.publishOne(node, Changed, 'key', number)
  }
  write()
  interval(WRITE_EVERY_MS).pipe(takeUntil(node.closing)).subscribe(write)
}

/** Returns whether a cache has heard from the writer of a write again. */
function isHeardAgain({ heard }, { number, writer }, writes) {
  const later = writes.slice(number).filter((one) => one.writer === writer && heard.has(one.number))
  return later.length >= HEARD_AGAIN_WRITES
}

/** Returns whether a cache has never got an invalidation of a running writer that it knew before. */
function lacksInvalidation({ heard }, writes) {
  const known = new Set()
  return writes.some(({ number, writer }) => {
    if (heard.has(number)) known.add(writer)
    return !heard.has(number) && known.has(writer) && !hasEnded(writer)
  })
}

/** Compares the cache of each running server with the database, and notes the result in the history. */
export function compareCaches({ world, processes, database, writes, comparisons }) {
  const isSettled = ({ atMs }) => atMs < world.nowMs - UNDER_WAY_MS
  for (const self of processes.filter((one) => one.cache !== undefined && !hasEnded(one))) {
    const { cache } = self
    const stale = [...database.values()]
      .filter((write) => isSettled(write) && cache.values.get(write.key) !== write)
      .filter((write) => !hasEnded(write.writer) || isHeardAgain(cache, write, writes))
    const wasKnown = ({ number, writer }) =>
      writes.some((one) => one.writer === writer && one.number < number && cache.heard.has(one.number))
    const stalePlain = [...database.values()]
      .filter((write) => isSettled(write) && cache.plain.get(write.key) !== write)
      .filter((write) => !hasEnded(write.writer) && wasKnown(write) && isHeardAgain(cache, write, writes))
    stale.push(...stalePlain)
    const hasGap = lacksInvalidation(cache, writes.filter(isSettled))
    comparisons.push({ self, stale, hasGap, atMs: world.nowMs })
  }
}

/** @param keepsMessages whether the nodes have a `maxStallMs` that takes effect */
export function* judgeComparisons({ comparisons }, keepsMessages) {
  for (const { stale, hasGap, atMs } of comparisons) {
    if (stale.length > 0) yield ['fresh-caches', 'a cache has a stale entry', atMs]
    if (hasGap && keepsMessages) yield ['kept', 'an invalidation is lost', atMs]
  }
}
