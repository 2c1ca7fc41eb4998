/** Sends numbered envelopes to the other senders, some of them large, and audits what it receives. */
import { setTimeout as sleep } from 'node:timers/promises'
import { createNode } from '../../../dist/index.js'
import { disconnect, serveCommands, settings } from '../../harness/child-commands.js'

const { config, pid } = settings
const QUEUED_MAX = 3_000
const LARGE_EVERY = 500
const LARGE_BYTES = 1_500_000

const node = await createNode(config, pid)
const peers = new Map(
  [...node.peers.value.keys()].map((peer) => [peer, { next: 0, last: -1, seen: new Set() }]),
)
const counts = { messages: 0, received: 0, duplicated: 0, reordered: 0, damaged: 0, dead: 0 }
const bodyOf = (n) => Buffer.alloc(n % LARGE_EVERY === 0 ? LARGE_BYTES : 20, `${n},`)
const queuedFor = (peer) => node.stats().peers.get(peer).queued

node.deadLetters.subscribe(() => counts.dead++)
node.inbox.subscribe(({ pid: from, msg: { n, body } }) => {
  const peer = peers.get(from)
  counts[peer.seen.has(n) ? 'duplicated' : 'received']++
  if (n < peer.last) counts.reordered++
  if (!bodyOf(n).equals(body)) counts.damaged++
  peer.seen.add(n)
  peer.last = n
})

function send() {
  for (const [to, peer] of peers) {
    for (let left = queuedFor(to) < QUEUED_MAX ? 10 : 0; left > 0; left--) {
      const n = peer.next++
      node.outbox.next({ pid: to, msg: { n, body: bodyOf(n) } })
      counts.messages++
    }
  }
}

let timer
serveCommands(
  {
    run: () => void (timer = setInterval(send, 20)),
    stop: async () => {
      clearInterval(timer)
      while (node.stats().inFlight > 0) await sleep(20)
    },
    report: () => counts,
    close: async () => {
      await node.close()
      disconnect()
    },
  },
  {},
)
