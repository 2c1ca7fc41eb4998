/** The node of one host: sends envelopes, calls its peers and writes to the store, and keeps a journal. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as t from 'io-ts'
import { EmptyError, firstValueFrom, takeUntil, timeout, timer } from 'rxjs'
import { createNode, defineRequest, handle, request } from '../../../dist/index.js'
import { fileStorage, openStore } from '../../../dist/raft.js'
import { disconnect, serveCommands, settings } from '../../harness/child-commands.js'

/** `name` tells this process from others of its pid. */
const { config, pid, name, options, folder } = settings
const PAUSE_MS = 20
const LARGE_EVERY = 100
const LARGE_BYTES = 200_000
/** A call that outlives its own timeout by this much hangs. */
const [TIMEOUT_MS, HANGS_MS] = [1_000, 5_000]
const Echo = defineRequest({ name: 'echo', request: t.string, reply: t.string })

/** Milliseconds on a clock that all processes of this machine share. */
const nowMs = () => Number(process.hrtime.bigint()) / 1e6
/** @param {number} n */
const bodyOf = (n) => Buffer.alloc(n % LARGE_EVERY === 0 ? LARGE_BYTES : 20, `${n},`)

const node = await createNode(config, pid, options)
const peers = [...node.peers.value.keys()]
const store = openStore(node, { group: 'store', members: [1, 2, 3], storage: fileStorage(folder) })
/** @type {import('./audit.js').Journal} */
const journal = {
  name,
  pid,
  sent: 0,
  received: [],
  dead: [],
  handled: [],
  answered: [],
  written: [],
  problems: [],
}
/** @type {{ atMs: number, pid: number, what: string }[]} */
const events = []
/** When the latest success of each kind began. @type {Record<string, number>} */
const worksSinceMs = {}
const work = { isOver: false, ended: Promise.resolve([]) }

node.events.subscribe((event) => {
  if (event.type !== 'link' && event.type !== 'peer-restarted') return
  events.push({ atMs: nowMs(), pid: event.pid, what: event.state ?? event.type })
})
node.deadLetters.subscribe(({ envelope, outcome }) => {
  if (envelope.msg?.from === name) journal.dead.push([envelope.pid, envelope.msg.n, outcome])
})
node.inbox.subscribe(({ pid: sender, msg: { from, n, body, atMs } }) => {
  if (from === undefined) return
  journal.received.push([from, n])
  worksSinceMs[`envelopes of ${sender}`] = atMs
  if (!bodyOf(n).equals(body)) journal.problems.push(`envelope ${n} of ${from} is damaged`)
})
handle(node, Echo, ({ msg }) => {
  journal.handled.push(msg)
  return msg
}).subscribe()

/** @param {string} kind @param {(id: string) => Promise<unknown>} attempt */
async function repeat(kind, attempt) {
  for (let n = 0; !work.isOver; n++) {
    const startMs = nowMs()
    await attempt(`${name}/${kind}/${n}`).then(
      () => (worksSinceMs[kind] = startMs),
      (error) => {
        if (error.code === undefined) journal.problems.push(`${kind}: ${error.message}`)
      },
    )
    await sleep(PAUSE_MS)
  }
}

async function send() {
  const n = journal.sent++
  const msg = { from: name, n, body: bodyOf(n), atMs: nowMs() }
  for (const peer of peers) node.outbox.next({ pid: peer, msg })
}

/** @param {number} peer @param {string} id */
async function call(peer, id) {
  const answer = request(node, peer, Echo, id, { timeoutMs: TIMEOUT_MS })
  const { msg } = await firstValueFrom(answer.pipe(timeout(TIMEOUT_MS + HANGS_MS)))
  if (msg !== id) throw new Error(`${id} has got the answer to ${msg}`)
  journal.answered.push(id)
}

/** @param {string} id */
async function write(id) {
  const written = store.put(`w/${id}`, id).pipe(takeUntil(timer(TIMEOUT_MS)))
  // A write waits for a majority, so its caller gives up.
  await firstValueFrom(written).catch((error) => {
    throw error instanceof EmptyError ? Object.assign(error, { code: 'GIVEN_UP' }) : error
  })
  journal.written.push(id)
}

serveCommands(
  {
    run: () => {
      const calls = peers.map((peer) => repeat(`calls to ${peer}`, (id) => call(peer, id)))
      work.ended = Promise.all([repeat('sending', send), repeat('writes', write), ...calls])
    },
    /** @returns {string[]} what has not worked since that time */
    broken: ({ sinceMs }) =>
      ['writes', ...peers.flatMap((peer) => [`envelopes of ${peer}`, `calls to ${peer}`])].filter(
        (kind) => !(worksSinceMs[kind] >= sinceMs),
      ),
    events: ({ sinceMs }) => events.filter(({ atMs }) => atMs >= sinceMs),
    stop: async () => {
      work.isOver = true
      await work.ended
      while (node.stats().inFlight > 0) await sleep(PAUSE_MS)
    },
    journal: () => {
      const inFlight = peers.map((peer) => [peer, node.stats().peers.get(peer).inFlight])
      return { ...journal, inFlight: Object.fromEntries(inFlight) }
    },
    stored: async () => (await firstValueFrom(store.list('w/'))).map(({ value }) => value),
    report: () => Object.fromEntries(node.links.value),
    close: async () => {
      await store.close()
      await node.close()
      disconnect()
    },
  },
  {},
)
