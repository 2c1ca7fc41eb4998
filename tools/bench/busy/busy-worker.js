/** One process of the `busy` benchmark: the sender or a receiver, with or without other work. */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { library as rx, loadRaft, rxjs } from '../runner/adapters.js'
import { nowMs, serve } from '../runner/worker-pool.js'
import { HTTP_CONNECTIONS, SENDER, WORKLOADS } from './workloads.js'

/** The default of `request`. Calls that are meant to pile up get a time that no run reaches. */
const TIMEOUT_MS = 5_000
const EXCESS_TIMEOUT_MS = 600_000
/** Open calls of an excess load, per receiver. They are a second of work, which outlasts a turn. */
const PENDING_MAX = 500

const { NEVER, firstValueFrom, of, retry } = rxjs
const sleeper = new Int32Array(new SharedArrayBuffer(4))
const counts = { sent: 0, answered: 0, failed: 0, handled: 0, workMs: 0, otherMs: 0, turns: 0 }
const held = { lostLocks: 0, lostLeaders: 0, slowestWriteMs: 0 }
const pending = new Set()
const state = { isBusy: false, isSending: false }
let node
let send

/**
 * Occupies the thread without using a core, so that the processes do not slow each other down.
 *
 * @type {(ms: number) => number} returns the time that it took
 */
function block(ms) {
  const startMs = nowMs()
  Atomics.wait(sleeper, 0, 0, ms)
  return nowMs() - startMs
}

/** @type {(cell: import('./cells.js').Cell) => Promise<void>} */
async function doOtherWork({ share, turnMs }) {
  for (state.isBusy = true; state.isBusy; counts.turns++) {
    await (share === 100 ? nextTurn() : sleep((turnMs * (100 - share)) / share))
    counts.otherMs += block(turnMs)
  }
}

/** @type {(load: import('./cells.js').Load & { receivers: number }) => Promise<void>} */
async function offer({ perSecond, isExcess, receivers }) {
  const startMs = nowMs()
  let offered = 0
  for (state.isSending = true; state.isSending; await sleep(5)) {
    const due = (receivers * perSecond * (nowMs() - startMs)) / 1_000
    for (; offered < due; offered++) {
      if (!isExcess || pending.size < receivers * PENDING_MAX) sendOne()
    }
  }
}

function sendOne() {
  counts.sent++
  const result = send()
  if (!(result instanceof Promise)) return
  const call = result
    .then(
      () => counts.answered++,
      () => counts.failed++,
    )
    .finally(() => pending.delete(call))
  pending.add(call)
}

/** Times a write every second. A renewal is a write too, so this shows how near a lock is to loss. */
async function timeWrites(/** @type {any} */ store) {
  for (;;) {
    await sleep(1_000)
    const startMs = nowMs()
    const note = () => (held.slowestWriteMs = Math.max(held.slowestWriteMs, nowMs() - startMs))
    store.put(`probe/${node.pid}`, 0).subscribe({ next: note, error: note })
  }
}

serve({
  open: async ({ config, options, pid }) => {
    node = await rx.createNode(config, pid, options)
    // Lost items show in the counts, so they need no warning.
    node.deadLetters.subscribe()
    await firstValueFrom(node.ready())
  },
  prepare: async ({ workload, port, workMs = 0, bytes = 1, isExcess }) => {
    const payload = 'x'.repeat(bytes)
    const work = () => {
      counts.handled++
      // A loaded machine wakes the thread late. The next items make up for that, to keep the mean.
      if (workMs > 0) counts.workMs += block(counts.handled * workMs - counts.workMs)
      return payload
    }
    const end = { node, port, payload, work, timeoutMs: isExcess ? EXCESS_TIMEOUT_MS : TIMEOUT_MS }
    const { sender, receiver, isCall = false } = WORKLOADS[workload]
    if (node.pid === SENDER) send = sender(end)
    else await receiver(end)
    await firstValueFrom(rx.synced(node))
    return isCall
  },
  // This also opens all connections of HTTP, of which a busy server would accept one per turn.
  warmUp: async () => {
    for (let count = 0; count < HTTP_CONNECTIONS; count++) sendOne()
    await Promise.all(pending)
  },
  holdLock: async ({ members, folder, ttlMs }) => {
    const { fileStorage, openStore } = await loadRaft()
    const store = openStore(node, {
      group: 'busy',
      members,
      storage: fileStorage(`${folder}/${node.pid}`),
    })
    const countLoss = (/** @type {{ code: string }} */ error) => {
      if (error.code !== 'LOCK_LOST') throw error
      return of(held.lostLocks++)
    }
    await new Promise((resolve) => {
      store
        .withLock(`lock-${node.pid}`, () => NEVER.pipe(rxjs.startWith(0)), ttlMs ? { ttlMs } : {})
        .pipe(retry({ delay: countLoss }))
        .subscribe(resolve)
    })
    // A leader that steps down counts even if no other is elected.
    store.replica.status.pipe(rxjs.pairwise()).subscribe(([before, now]) => {
      if (before.role === 'leader' && now.role !== 'leader') held.lostLeaders++
    })
    void timeWrites(store)
  },
  startOtherWork: (cell) => void doOtherWork(cell),
  stopOtherWork: () => void (state.isBusy = false),
  startSending: (load) => void offer(load),
  stopSending: async () => {
    state.isSending = false
    await Promise.all(pending)
  },
  counts: () => ({ ...counts, ...held, nowMs: nowMs() }),
})
