/** The program of a demo process: broadcasts numbers, and reports those that it receives. */
import { messageOf } from '../../common/base/thrown-text.ts'
import {
  type ParentMessage,
  type SentEnvelopes,
  type SequenceRange,
  type WorkerMessage,
  wallClockMs,
} from './ipc.ts'
import { BROADCAST } from '../../common/model/pid.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { createNode } from '../../node/create-node.ts'
import { firstValueFrom } from 'rxjs'
import { setTimeout as sleep } from 'node:timers/promises'

const REPORT_MS = 50
/** The pause between batches of broadcasts, when sending at a steady rate. */
const PACE_MS = 10

/** Broadcasting pauses while this many envelopes are queued for one peer. */
const QUEUED_MAX = 2_000

const [config = '', pid = ''] = process.argv.slice(2)

process.once('disconnect', () => process.exit(1))
// Ignore SIGINT: a terminal sends ^C to every process of the demo, and the parent stops this one.
process.on('SIGINT', () => undefined)

try {
  await runWorker(await createNode(config, Number(pid)))
} catch (error) {
  const code = error instanceof ClusterError ? error.code : 'BUG'
  send({ type: 'failed', code, message: messageOf(error) })
}

async function runWorker(node: ClusterNode): Promise<void> {
  reportChanges(node)
  send({ type: 'open' })
  process.on('message', (message: ParentMessage) => void broadcast(node, message))
  await firstValueFrom(node.ready())
  send({ type: 'ready' })
}

/** Reports to the parent what the inbox emits, and the outcomes of sent envelopes. */
function reportChanges(node: ClusterNode): void {
  let ranges: [sender: number, first: number, last: number][] = []
  let atMs = 0
  let [unknown, notDelivered] = [0, 0]
  let reported = ''
  node.deadLetters.subscribe(({ outcome }) => {
    if (outcome === 'unknown') unknown++
    else notDelivered++
  })
  node.inbox.subscribe(({ pid: sender, msg }) => {
    const sequence = msg as number
    atMs = wallClockMs()
    const range = ranges.at(-1)
    if (range?.[0] === sender && range[2] + 1 === sequence) range[2] = sequence
    else ranges.push([sender, sequence, sequence])
  })
  setInterval(() => {
    const { sent, delivered, inFlight } = node.stats()
    const envelopes: SentEnvelopes = { sent, delivered, inFlight, unknown, notDelivered }
    const text = JSON.stringify(envelopes)
    // Send no report without progress, because the parent detects a stall by silence.
    if (ranges.length === 0 && text === reported) return
    reported = text
    const received: readonly SequenceRange[] = ranges
    ranges = []
    send({ type: 'report', ranges: received, atMs, envelopes })
  }, REPORT_MS)
}

/** Broadcasts numbers at a steady rate, or no faster than the slowest peer accepts them. */
async function broadcast(node: ClusterNode, { first, end, perSecond }: ParentMessage) {
  const startMs = performance.now()
  let sequence = first
  while (sequence < end) {
    const due =
      perSecond === undefined
        ? sequence + QUEUED_MAX - queuedMax(node)
        : first + ((performance.now() - startMs) * perSecond) / 1000
    while (sequence < Math.min(due, end)) node.outbox.next({ pid: BROADCAST, msg: sequence++ })
    await (perSecond === undefined ? new Promise(setImmediate) : sleep(PACE_MS))
  }
}

/** The length of the longest queue. */
function queuedMax(node: ClusterNode): number {
  return Math.max(0, ...[...node.stats().peers.values()].map((peer) => peer.queued))
}

function send(message: WorkerMessage): void {
  if (process.connected) process.send?.(message)
}
