// A node with keys: sends numbered messages at a steady rate, and keeps what it received.
import { disconnect, serveCommands, settings } from '../../harness/child-commands.js'
import { createNode } from '../../../dist/index.js'
import { firstValueFrom } from 'rxjs'
import { setTimeout as sleep } from 'node:timers/promises'
// Loaded by the first node otherwise.
import 'zeromq'

const TICK_MS = 5

const { config, pid, secretKeyFile, incarnation, perSecond } = settings
let node

/** By `pid.incarnation` of the sender: the numbers that arrived, in their order. */
const received = {}
/** How many were sent to each peer. */
const sent = {}
const deadLetters = []
/** What happened to links and sessions, with the time of day. */
const log = []
/** The peers that nothing is sent to. */
const silent = new Set()
const lastFrom = {}
let states = new Map()

let sending
let startMs = 0
let ticked = 0

serveCommands(
  {
    /** Opens the node: the process is started before, since that takes as long as it takes. */
    open: async () => {
      node = await createNode(config, pid, { secretKeyFile })
      observe()
    },
    ready: async () => void (await firstValueFrom(node.ready({ timeoutMs: 20_000 }))),
    start: () => {
      startMs = performance.now()
      sending = setInterval(send, TICK_MS)
    },
    /** Sends no more, and waits until all is settled. */
    stop: async () => {
      clearInterval(sending)
      while (node.stats().inFlight > 0) await sleep(5)
    },
    addPeer: ({ peer }) => node.addPeer(peer),
    removePeer: ({ peer }) => void node.removePeer(peer),
    silence: ({ peer, isSilent }) => void (isSilent ? silent.add(peer) : silent.delete(peer)),
    settled: async ({ peer }) => {
      while (node.stats().peers.get(peer).inFlight > 0) await sleep(5)
    },
    log: () => log,
    /** @returns when the last message of a peer arrived */
    lastFrom: ({ peer }) => lastFrom[peer],
    report: () => ({ sent, received, deadLetters, log }),
    /** Closes the node, and reports what it received until then. */
    finish: async () => {
      clearInterval(sending)
      await node.close()
      return { sent, received, deadLetters, log }
    },
    close: () => disconnect(),
  },
  {},
)

/** Keeps what happens to the node. */
function observe() {
  node.inbox.subscribe(({ pid: from, msg }) => {
    ;(received[`${from}.${msg.incarnation}`] ??= []).push(msg.sequence)
    lastFrom[from] = Date.now()
  })
  node.deadLetters.subscribe(({ envelope, reason, outcome }) =>
    deadLetters.push({ to: envelope.pid, sequence: envelope.msg.sequence, reason, outcome }),
  )
  node.events.subscribe(({ type, pid: peer, reason, state }) =>
    log.push({ atMs: Date.now(), type, peer, reason, state }),
  )
  node.links.subscribe((links) => {
    for (const [peer, { state, reason }] of links)
      if (states.get(peer) !== state)
        log.push({ atMs: Date.now(), type: 'state', peer, state, reason })
    states = new Map([...links].map(([peer, { state }]) => [peer, state]))
  })
}

/** Timers that come late are made up for: the rate holds on a busy machine. */
function send() {
  const due = Math.floor(((performance.now() - startMs) * perSecond) / 1_000)
  for (; ticked < due; ticked++) {
    for (const peer of node.peers.value.keys()) {
      if (silent.has(peer)) continue
      const sequence = (sent[peer] = (sent[peer] ?? 0) + 1) - 1
      node.outbox.next({ pid: peer, msg: { incarnation, sequence } })
    }
  }
}
