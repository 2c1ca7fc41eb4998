/**
 * A replica or a client of any build, which keeps writing and watching. It reads commands
 * from stdin and reports on stdout, as JSON lines. An error of the store ends the process, and so
 * does a report of a malformed packet or message, or of an older release.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { defer, firstValueFrom, interval, retry, takeUntil } from 'rxjs'
import { THIS_BUILD } from './releases.js'

const { build, folder, pid, members, prefix, from, trafficFile, writePauseMs } = JSON.parse(process.argv[2])
const load = (/** @type {string} */ entry) =>
  import(pathToFileURL(join(build, `dist/${entry}.js`)).href)
const { createNode, health } = await load('index')
const raft = await load('raft')
// Before the node opens: loading NestJS blocks the event loop.
const { startTraffic } = trafficFile === undefined ? {} : await import(`./${trafficFile}`)

const report = (/** @type {object} */ line) => console.log(JSON.stringify(line))

const secretKeyFile = join(folder, `keys/node-${pid}.key`)
const keys = existsSync(secretKeyFile) ? { secretKeyFile } : {}
const node = await createNode(join(folder, 'cluster.json'), pid, keys)
const options = { group: 'upgrade', members }
const store = members.includes(pid)
  ? raft.openStore(node, { ...options, storage: raft.fileStorage(join(folder, `data/${pid}`)) })
  : raft.connectStore(node, options)

/** @param {unknown} what */
function failAsMalformed(what) {
  console.error(`        process ${pid} of ${build} reports something malformed:`, what)
  process.exit(1)
}
node.events.subscribe((event) => event.type === 'bad-frame' && failAsMalformed(event))
node.deadLetters.subscribe((letter) => letter.reason === 'rejected' && failAsMalformed(letter))
store.replica?.events.subscribe({
  next: (event) => {
    if (event.reason === 'invalid') failAsMalformed(event)
    // A repair would hide that the builds have diverged.
    if (event.type === 'state-mismatch') failAsMalformed(event)
  },
  // `status` reports it.
  error: () => {},
})
process.on('warning', ({ message }) => {
  if (/malformed|foreign message|schema/.test(message)) failAsMalformed(message)
})

/** @param {unknown} what */
function failAsMixed(what) {
  console.error(`        process ${pid} of ${build} reports an older release:`, what)
  process.exit(1)
}
process.on('warning', ({ message }) => /older release/.test(message) && failAsMixed(message))
interval(100)
  .pipe(takeUntil(node.closing))
  .subscribe(() => {
    const problem = health(node).problems?.find(({ type }) => type === 'older-release')
    if (problem !== undefined) failAsMixed(problem)
  })

store.replica?.status.subscribe({
  error: (error) => {
    console.error(`        process ${pid}: ${error}`)
    process.exit(1)
  },
})

/** @type {[index: number, hash: number][]} The state's hash after each command. */
const hashes = []
store.replica?.applied.subscribe(({ index }) => hashes.push([index, store.replica.state.hash]))

const watch = store.watch('', { from }).subscribe(({ key, value, revision }) => {
  report({ change: { key, value, revision } })
})

const stopping = new AbortController()
const writing = (async () => {
  for (let count = 0; !stopping.signal.aborted; count++) {
    const [key, value] = [`${prefix}/${count}`, { pid, count, tags: ['é', null, 0.5] }]
    // Leases are what store version 4 applies differently. These outlast the check.
    const expiry = count % 2 === 0 ? {} : { ttlMs: 600_000 }
    const { revision } = await firstValueFrom(store.put(key, value, expiry))
    report({ written: { key, value, revision } })
    await sleep(writePauseMs)
  }
})()

const others = members.filter((member) => member !== pid)
const traffic = await startTraffic?.(load, node, others, { isFounder: build !== THIS_BUILD })

const backupFile = join(folder, `backup-${pid}.jsonl`)

/** @type {Record<string, () => unknown>} */
const COMMANDS = {
  // A transfer is abandoned after an election timeout, which a loaded machine can exceed.
  lead: () => firstValueFrom(defer(() => store.replica.transfer(pid)).pipe(retry(3))),
  snapshot: () => firstValueFrom(store.replica.snapshot()),
  state: () => ({ version: store.replica.version, hashes }),
  forgetTraffic: () => traffic.forget(),
  missingTraffic: () => traffic.missing(),
  stopWriting: () => {
    stopping.abort()
    return writing
  },
  stopWatching: () => watch.unsubscribe(),
  backup: () => raft.backupStore(store, backupFile),
  restore: () => raft.restoreStore(store, backupFile, { overwrite: true }),
  list: async () => {
    const entries = await firstValueFrom(store.list(''))
    return entries.map(({ key, value, revision }) => ({ key, value, revision }))
  },
}

for await (const name of createInterface({ input: process.stdin })) {
  report({ answer: (await COMMANDS[name]()) ?? null })
}
await COMMANDS.stopWriting()
await traffic?.stop()
watch.unsubscribe()
await store.close()
await node.close()
