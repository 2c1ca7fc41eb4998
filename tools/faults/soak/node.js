// One of the nodes of a soak: sends to all peers at a steady rate, and writes a journal.
import { disconnect, serveCommands, settings } from '../../harness/child-commands.js'
import { isIntact, messageOf } from './message.js'
import { oneOf } from '../common/one-of.js'
import { seededRandom } from '../../../dist/base/seeded-random.js'
import { DELIVER_EVERY } from './audit.js'
import { closeSync, openSync } from 'node:fs'
import { createNode } from '../../../dist/index.js'
import { devNull } from 'node:os'
import { firstValueFrom } from 'rxjs'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { openJournal } from './journal.js'
import { setTimeout as sleep } from 'node:timers/promises'
import { endpointAt } from '../common/transport.js'

const TICK_MS = 10
/** Envelopes that were not sent in time, as while the process was stopped, are made up for. */
const DEBT_MS = 500
/** A peer with this many envelopes in flight is sent no more: only a flood fills its queue. */
const IN_FLIGHT_MAX = 250
/** No fault takes as long, also on a busy machine: nothing may time out. */
const PATIENCE_MS = 600_000
const MIB = 2 ** 20

const { pid, incarnation, cluster, clusterSecret, seed, startMs, journal: path } = settings

// A terminal interrupts the whole process group; the parent decides when its children end.
process.on('SIGINT', () => undefined)

const delays = monitorEventLoopDelay({ resolution: 5 })
const journal = openJournal(path)
const random = seededRandom(seed + 1_000 * pid + incarnation)
const self = { pid, endpoint: endpointAt(1), bind: endpointAt(0) }
const { hardened } = settings
const options = { clusterSecret, hardened, ttlMs: PATIENCE_MS, peerTimeoutMs: PATIENCE_MS }
const node = await createNode({ cluster, peers: [self] }, pid, options)
const port = Number(new URL(await firstValueFrom(node.bound())).port)

/** The next sequence number for each peer. */
const next = new Map()
/** The envelope that took the longest since the last sample. */
let slowest = { ms: 0 }
let memory = process.memoryUsage()
let violations = 0
let perSecond = 0
let debt = 0
let lastMs = now()

node.inbox.subscribe(({ pid: from, msg }) => {
  const isUndamaged = isIntact(seed, msg) ? 1 : 0
  const ms = now()
  journal('delivered', from, msg.incarnation, msg.sequence, ms, isUndamaged)
  if (ms - msg.sentMs > slowest.ms) slowest = { from, ms: ms - msg.sentMs }
})
node.deadLetters.subscribe(({ envelope: { pid: to, msg }, reason, outcome }) => {
  journal('dead', to, msg.sequence, reason, outcome, msg.sentMs, now())
})
node.events.subscribe(({ type, pid: peer, state, reason, detail, error, lagMs }) => {
  const more = [state, reason, detail, error?.message, lagMs].filter((word) => word !== undefined)
  journal('event', peer ?? pid, now(), type, ...more)
})

serveCommands(
  {
    /** Adds peers, or moves them to other ports. */
    peers: ({ ports }) => {
      for (const [peer, peerPort] of ports)
        node.addPeer({ pid: peer, endpoint: endpointAt(peerPort) })
    },
    remove: ({ peer }) => node.removePeer(peer),
    ready: async ({ timeoutMs }) => void (await firstValueFrom(node.ready({ timeoutMs }))),
    /** Sends from now on at this rate, to random peers in bursts. */
    rate: (details) => void ({ perSecond } = details),
    /** Sends more at once than a queue holds. */
    flood: ({ messages }) => send(oneOf(random, [...node.peers.value.keys()]), messages),
    pause: async ({ ms }) => {
      const paused = node.pause()
      await sleep(ms)
      paused.unsubscribe()
    },
    /** Leaves the process no descriptor. */
    takeDescriptors: async ({ ms }) => {
      const taken = []
      try {
        for (;;) taken.push(openSync(devNull))
      } catch {
        // None is left.
      }
      await sleep(ms)
      for (const descriptor of taken) closeSync(descriptor)
    },
    /** Answers when everything is settled, or after a time. */
    settle: async ({ timeoutMs }) => {
      const endMs = now() + timeoutMs
      while (node.stats().inFlight > 0 && now() < endMs) await sleep(10)
      return node.stats().inFlight
    },
    sample,
    report: () => ({ ...sample(), peers: Object.fromEntries(node.stats().peers) }),
    close: async () => {
      await node.close()
      disconnect()
    },
  },
  { port },
)
delays.enable()
setInterval(tick, TICK_MS).unref()

function tick() {
  const ms = now()
  debt = Math.min(debt + ((ms - lastMs) * perSecond) / 1_000, (DEBT_MS * perSecond) / 1_000)
  lastMs = ms
  const { peers } = node.stats()
  const open = [...peers].filter(([, { inFlight }]) => inFlight < IN_FLIGHT_MAX).map(([to]) => to)
  while (debt >= 1 && open.length > 0) {
    const most = Math.ceil((2 * perSecond * TICK_MS) / 1_000)
    const count = Math.min(Math.floor(debt), 1 + Math.floor(random() * most))
    send(oneOf(random, open), count)
    debt -= count
  }
}

function send(to, count) {
  const first = next.get(to) ?? 0
  const sentMs = now()
  next.set(to, first + count)
  journal('sent', to, first, count, sentMs)
  for (let sequence = first; sequence < first + count; sequence++) {
    const envelope = { pid: to, msg: messageOf(seed, incarnation, sequence, sentMs) }
    if (sequence % DELIVER_EVERY !== DELIVER_EVERY - 1) node.outbox.next(envelope)
    else
      node.deliver(envelope).subscribe({
        complete: () => journal('receipt', to, sequence),
        error: ({ code }) => journal('failed', to, sequence, code),
      })
  }
}

/** Describes the process since the last sample. */
function sample() {
  const { peers, ...totals } = node.stats()
  for (const { sent, delivered, dead, inFlight } of [totals, ...peers.values()])
    if (sent !== delivered + dead + inFlight) violations++
  const { rss, heapUsed, external } = memoryUsage()
  const loopDelayMs = delays.max / 1e6
  delays.reset()
  const figures = { rssMb: rss / MIB, heapMb: heapUsed / MIB, externalMb: external / MIB }
  const { user, system } = process.cpuUsage()
  const cpuMs = (user + system) / 1e3
  const took = slowest
  slowest = { ms: 0 }
  return { atMs: now(), ...totals, ...figures, loopDelayMs, cpuMs, slowest: took, violations }
}

/** Returns the last figures while the process has no descriptor to read them. */
function memoryUsage() {
  try {
    return (memory = process.memoryUsage())
  } catch {
    return memory
  }
}

/** Milliseconds since the soak began: the same clock in all processes. */
function now() {
  return Date.now() - startMs
}
