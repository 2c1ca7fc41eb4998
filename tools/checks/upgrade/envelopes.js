/**
 * Plain envelopes and requests by pid between one process and each of its peers. They need no
 * directory, so they cross the builds on NATS too.
 */
import { deepStrictEqual } from 'node:assert'
import { interval } from 'rxjs'

const PAUSE_MS = 250
/** Short, so that nothing piles up for a peer that restarts. */
const TIMEOUT_MS = 2_000
/** How a request may end while its receiver restarts. */
const ABSENT = new Set(['PEER_DOWN', 'NOT_SERVED', 'NOT_DELIVERED', 'REQUEST_TIMEOUT'])
const HEADERS = { topic: 'news' }

/**
 * Starts the traffic, as `startTraffic` of traffic.js does.
 *
 * @param {(entry: string) => Promise<any>} load imports an entry point of the build
 * @param {import('rx-cluster').ClusterNode} node
 * @param {number[]} peers that run this too
 * @returns {Promise<{ missing: () => string[], forget: () => void, stop: () => void }>}
 */
export async function startTraffic(load, node, peers) {
  const rx = await load('index')
  const Double = rx.defineRequest({ name: 'double', request: Number.isInteger, reply: Number.isInteger })
  const seen = new Set()
  rx.handle(node, Double, ({ msg }) => 2 * msg).subscribe()
  node.inbox.subscribe(({ pid, msg, headers }) => {
    if (headers?.topic !== HEADERS.topic) return
    deepStrictEqual(msg, { from: pid, text: 'é' })
    seen.add(`envelope with ${pid}`)
  })
  /** @param {number} pid @param {number} count */
  const exchange = (pid, count) => {
    node.outbox.next({ pid, msg: { from: node.pid, text: 'é' }, headers: HEADERS, ttlMs: TIMEOUT_MS })
    rx.request(node, pid, Double, count, { timeoutMs: TIMEOUT_MS }).subscribe({
      next: ({ msg }) => {
        deepStrictEqual(msg, 2 * count)
        seen.add(`request with ${pid}`)
      },
      error: (error) => {
        const { code } = error.code === 'REMOTE_ERROR' ? error.cause : error
        if (!ABSENT.has(code) && !node.isClosing) throw error
      },
    })
  }
  const running = interval(PAUSE_MS).subscribe((count) => {
    for (const pid of peers) exchange(pid, count)
  })
  const expected = peers.flatMap((pid) => [`envelope with ${pid}`, `request with ${pid}`])
  return {
    missing: () => expected.filter((one) => !seen.has(one)),
    forget: () => seen.clear(),
    stop: () => running.unsubscribe(),
  }
}
