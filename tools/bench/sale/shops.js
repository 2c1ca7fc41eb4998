/** How each subject of the sale takes a ticket. An item's key counts the tickets that were taken. */
import { library, loadRaft, rxjs } from '../runner/adapters.js'
import { openEtcd } from '../store/etcd-client.js'
import { renewedLease } from './renewed-lease.js'

const { concatMap, defer, first, firstValueFrom, of, repeat } = rxjs

/**
 * @typedef {object} Shop
 * @property {(key: string, requestId: string) => import('rxjs').Observable<unknown>} order emits
 *   once the ticket is taken. Unsubscribing stops it, but for a write that was sent
 * @property {(key: string) => Promise<number>} taken
 * @property {(ttlMs: number) => import('rxjs').Observable<unknown>} lease emits once it is granted,
 *   and errors when it is lost
 */

/** The default of `updateOnce`. */
const MARKER_TTL_MS = 600_000

const ORDER_SCRIPT = `
  if redis.call('SET', KEYS[2], 1, 'NX', 'PX', ARGV[1]) then
    redis.call('INCR', KEYS[1])
  end
  return 1`

/** @type {(key: string, requestId: string) => string} */
const markerOf = (key, requestId) => `done/${JSON.stringify([key, requestId])}`

/** @type {(taken?: number) => number} */
const takeOne = (taken = 0) => taken + 1

/** @type {Record<string, (server: any, instance: number) => Promise<Shop>>} */
export const SHOPS = {
  updateOnce: async (server, instance) => {
    const { updateOnce } = await loadRaft()
    return storeShop(server, instance, (store, order) => updateOnce(store, order, takeOne))
  },
  update: (server, instance) =>
    storeShop(server, instance, (store, { key }) => store.update(key, takeOne)),
  etcd: etcdShop,
  redis: redisShop,
}

/**
 * @param {{ peers: object[], members: number[], pid: number, tls?: object }} server
 * @param {number} instance counts from 0
 * @param {(store: any, order: { key: string, requestId: string }) => import('rxjs').Observable<unknown>} take
 * @returns {Promise<Shop>}
 */
async function storeShop({ peers, members, pid, tls }, instance, take) {
  const { connectStore } = await loadRaft()
  const config = { cluster: 'bench-store', peers, ...(tls && { tls }) }
  const node = await library.createNode(config, pid + instance)
  await firstValueFrom(node.ready())
  const store = connectStore(node, { group: 'bench', members })
  return {
    order: (key, requestId) => take(store, { key, requestId }),
    taken: async (key) => (await firstValueFrom(store.get(key)))?.value ?? 0,
    lease: (ttlMs) => store.lease(ttlMs),
  }
}

/** @type {(server: { urls: string[], tls?: object }) => Promise<Shop>} */
async function etcdShop({ urls, tls }) {
  const etcd = await openEtcd(urls, tls)
  // The markers share a lease, because one for each would double the writes.
  const markerLease = await etcd.grant(MARKER_TTL_MS)
  return {
    order: (key, requestId) => {
      const marker = markerOf(key, requestId)
      const swap = ({ revision, value } = { revision: 0, value: '0' }) =>
        etcd.swapAll([
          { key, revision, value: `${takeOne(Number(value))}` },
          { key: marker, revision: 0, value: '1', lease: markerLease },
        ])
      return defer(() => Promise.all([etcd.entry(key), etcd.entry(marker)])).pipe(
        concatMap(([item, done]) => (done === undefined ? swap(item) : of(true))),
        repeat(),
        first((isDone) => isDone),
      )
    },
    taken: async (key) => Number((await etcd.entry(key))?.value ?? 0),
    lease: (ttlMs) => renewedLease(ttlMs, () => etcd.grant(ttlMs), etcd.renew),
  }
}

/** @type {(server: { urls: string[] }, instance: number) => Promise<Shop>} */
async function redisShop({ urls }, instance) {
  const { Redis } = await import('ioredis')
  const redis = new Redis(urls[0])
  const script = await redis.script('LOAD', ORDER_SCRIPT)
  const leaseKey = `lease/${instance}`
  return {
    order: (key, requestId) =>
      defer(() => redis.evalsha(script, 2, key, markerOf(key, requestId), MARKER_TTL_MS)),
    taken: async (key) => Number(await redis.get(key)),
    lease: (ttlMs) =>
      renewedLease(
        ttlMs,
        () => redis.set(leaseKey, 1, 'PX', ttlMs),
        async () => (await redis.pexpire(leaseKey, ttlMs)) === 1,
      ),
  }
}
