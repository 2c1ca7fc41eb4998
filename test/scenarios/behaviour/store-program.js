/** The calls of a plan of `drawStorePlan`: reads, writes, leases and locks of a replicated store. */
import { connectStore, fileStorage, openStore } from 'rx-cluster/raft'
import { concatMap, map, takeUntil, timer } from 'rxjs'
import { STORE_MEMBERS } from './program-plans.js'

/**
 * Opens the store on one node, and returns its calls. Each takes a step, and returns the Observable
 * of its results.
 *
 * @param record takes the kind and the Observable of a further call, and records its results
 */
export function storeCalls(node, { record }) {
  const options = { group: 'store', members: STORE_MEMBERS }
  const store = STORE_MEMBERS.includes(node.pid)
    ? openStore(node, { ...options, storage: fileStorage('store') })
    : connectStore(node, options)
  // The watch shows when leases and locks end, because their keys are deleted then.
  record('watch', store.watch('', { from: 1 }))

  return {
    put: ({ key, id, ttlMs }) => store.put(key, id, { ttlMs }),
    get: ({ key }) => store.get(key),
    delete: ({ key }) => store.delete(key),
    list: () => store.list(''),
    update: () => store.update('count', (count = 0) => count + 1),
    cas({ key, id }) {
      const replace = (entry) => store.cas(key, { ifRevision: entry?.revision ?? 0 }, id)
      return store.get(key).pipe(concatMap(replace))
    },
    lease({ id, ttlMs, holdMs }) {
      const write = (lease) => store.put(`leased/${id}`, id, { lease })
      return store.lease(ttlMs).pipe(concatMap(write), takeUntil(timer(holdMs)))
    },
    lock: ({ key, ttlMs, waitMs, holdMs }) =>
      store.lock(key, { ttlMs, waitMs }).pipe(takeUntil(timer(holdMs))),
    withLock({ key, ttlMs, waitMs, holdMs }) {
      const job = ({ token, signal }) =>
        timer(holdMs).pipe(map(() => ({ token, isAborted: signal.aborted })))
      return store.withLock(key, job, { ttlMs, waitMs })
    },
  }
}
