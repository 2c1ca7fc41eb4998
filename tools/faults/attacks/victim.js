// The node that is attacked: answers every envelope, and observes itself.
import { disconnect, serveCommands, settings } from '../../harness/child-commands.js'
import { createNode } from '../../../dist/index.js'
import { firstValueFrom } from 'rxjs'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { snapshotOfPrototypes } from '../common/prototypes.js'

const MIB = 2 ** 20
const SAMPLE_MS = 50
/** What it sends to the attacker, where the attack needs it. */
const TALK_BYTES = 20_000
const TALK_QUEUED_MAX = 50

const { cluster, pids, publicKeys, secretKey, token, attackerPort, talks, admits } = settings
const { periodMs, hardened } = settings
const prototypes = snapshotOfPrototypes()
const delays = monitorEventLoopDelay({ resolution: 5 })
const self = {
  pid: pids.victim,
  endpoint: 'tcp://127.0.0.1:1',
  bind: 'tcp://127.0.0.1:0',
  publicKey: publicKeys?.victim,
}
// Others may ask it for the members, and none of them gets an answer.
const admission = admits ? { admit: () => 'refuse', insecure: true } : {}
const options = { secretKey, hardened, ...admission }
const node = await createNode({ cluster, peers: [self] }, pids.victim, options)
const port = Number(new URL(await firstValueFrom(node.bound())).port)

/** The sequence numbers that it has from the honest node. */
const taken = new Set()
/** Envelopes that the sender did not send: by the pid that they claim. */
const forged = {}
const events = {}
let duplicates = 0
let rssPeak = 0
/** The longest delay of the event loop in each period of this phase. */
let delaysMs = []
let periodEndMs = 0

node.inbox.subscribe(({ pid, msgId, msg }) => {
  if (pid === pids.honest && msg?.token === token) {
    if (taken.has(msg.sequence)) duplicates++
    taken.add(msg.sequence)
    node.outbox.next({ pid, re: msgId, msg })
  } else {
    forged[pid] = (forged[pid] ?? 0) + 1
    // An echo would measure what an application does with such messages, and not the node.
    node.outbox.next({ pid, re: msgId, msg: 'taken' })
  }
})
node.deadLetters.subscribe()
node.events.subscribe(({ type, reason }) => {
  const name = reason === undefined ? type : `${type} ${reason}`
  events[name] = (events[name] ?? 0) + 1
})
setInterval(sample, SAMPLE_MS).unref()

for (const signal of ['SIGTERM', 'SIGINT'])
  process.once(signal, () => void node.close().then(disconnect))

serveCommands(
  {
    peers: ({ honestPort }) => {
      const address = (peerPort) => `tcp://127.0.0.1:${peerPort}`
      const { honest, attacker } = publicKeys ?? {}
      node.addPeer({ pid: pids.honest, endpoint: address(honestPort), publicKey: honest })
      node.addPeer({ pid: pids.attacker, endpoint: address(attackerPort), publicKey: attacker })
    },
    /** Begins a phase. */
    begin: () => {
      rssPeak = 0
      sampleMemory()
      delays.enable()
      delays.reset()
      delaysMs = []
      periodEndMs = performance.now() + periodMs
      return rssPeak / MIB
    },
    talk: () => {
      if (!talks) return
      setInterval(() => {
        const { queued } = node.stats().peers.get(pids.attacker)
        for (let count = queued; count < TALK_QUEUED_MAX; count++)
          node.outbox.next({ pid: pids.attacker, msg: new Uint8Array(TALK_BYTES) })
      }, 20).unref()
    },
    report: () => {
      // What is left of a period counts if there is no whole one.
      if (delaysMs.length === 0) endPeriod()
      return {
        rssPeakMb: rssPeak / MIB,
        loopDelayMs: Math.max(...delaysMs, delays.max / 1e6),
        loopDelayMedianMs: delaysMs.toSorted((a, b) => a - b)[Math.floor(delaysMs.length / 2)],
        forged,
        duplicates,
        events,
        prototypesChanged: snapshotOfPrototypes() !== prototypes,
      }
    },
    taken: () => [...taken],
    close: async () => {
      await node.close()
      disconnect()
    },
  },
  { port },
)

function sample() {
  sampleMemory()
  if (performance.now() >= periodEndMs) endPeriod()
}

function endPeriod() {
  delaysMs.push(delays.max / 1e6)
  delays.reset()
  periodEndMs = performance.now() + periodMs
}

function sampleMemory() {
  try {
    rssPeak = Math.max(rssPeak, process.memoryUsage.rss())
  } catch {
    // Needs a descriptor.
  }
}
