/** An instance of a shop in a process of its own, with its share of the buyers. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { rxjs } from '../runner/adapters.js'
import { nowMs, serve } from '../runner/worker-pool.js'
import { SHOPS } from './shops.js'

const { TimeoutError, count, defer, firstValueFrom, lastValueFrom, mergeMap, range } = rxjs
const { repeat, retry, takeUntil, tap, timeout, timer } = rxjs

/** @typedef {{ isServed: boolean, timeouts: number, errors: string[], waitedMs: number }} Outcome */

/** The timeout that the manual puts on a write. */
const TIMEOUT_MS = 5_000
/** An order and three repeats, so that a sale that collapses ends after 20 s. */
const TRIES_MAX = 4
/** The default of a lock. */
const LEASE_TTL_MS = 5_000
/** Keeps a server that refuses leases from being asked in a tight loop. */
const LEASE_RETRY_MS = 100

/** @type {import('./shops.js').Shop} */
let shop
let lostLeases = 0
/** The answers to `orderMany` so far, which show that a long warm-up makes progress. */
let answered = 0

/**
 * Plays one buyer. The wait counts from the scheduled arrival, so a busy process cannot hide its delay.
 *
 * @type {(key: string, arrivalMs: number) => Promise<Outcome>}
 */
async function buy(key, arrivalMs) {
  // A timer can fire a little early.
  while (nowMs() < arrivalMs) await sleep(Math.max(1, arrivalMs - nowMs()))
  const requestId = randomUUID()
  const outcome = { isServed: false, timeouts: 0, errors: [] }
  for (let tries = 0; tries < TRIES_MAX && !outcome.isServed; tries++) {
    try {
      await firstValueFrom(shop.order(key, requestId).pipe(timeout(TIMEOUT_MS)))
      outcome.isServed = true
    } catch (error) {
      if (error instanceof TimeoutError) outcome.timeouts++
      else outcome.errors.push(String(error))
    }
  }
  return { ...outcome, waitedMs: nowMs() - arrivalMs }
}

/** @type {(key: string) => import('rxjs').Observable<unknown>} */
function newOrder(key) {
  return defer(() => shop.order(key, randomUUID()))
}

const commands = {
  /** @type {(settings: { subject: string, server: object, instance: number }) => Promise<void>} */
  open: async ({ subject, server, instance }) => {
    shop = await SHOPS[subject](server, instance)
    const held = shop
      .lease(LEASE_TTL_MS)
      .pipe(tap({ error: () => lostLeases++ }), retry({ delay: LEASE_RETRY_MS }))
    await new Promise((resolve) => held.subscribe(resolve))
  },

  /** @type {(sale: { key: string, arrivalsMs: number[] }) => Promise<Outcome[]>} */
  sell: ({ key, arrivalsMs }) => {
    lostLeases = 0
    return Promise.all(arrivalsMs.map((arrivalMs) => buy(key, arrivalMs)))
  },

  /** @type {(load: { key: string, orders: number, pending: number }) => Promise<number>} */
  orderMany: ({ key, orders, pending }) =>
    lastValueFrom(
      range(0, orders).pipe(
        mergeMap(() => newOrder(key), pending),
        tap(() => answered++),
        count(),
      ),
    ),

  /** @type {(load: { key: string, ms: number, pending: number }) => Promise<number>} the answers */
  orderFor: ({ key, ms, pending }) =>
    lastValueFrom(
      range(0, pending).pipe(
        mergeMap(() => newOrder(key).pipe(repeat())),
        takeUntil(timer(ms)),
        count(),
      ),
    ),

  /** @type {(key: string) => Promise<number>} */
  taken: (key) => shop.taken(key),

  /** @type {() => number} since the latest sale began */
  lostLeases: () => lostLeases,
}

serve(commands, () => answered)
