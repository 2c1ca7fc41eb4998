/** Holds a lease of etcd or Redis by the rule of `store.lease`: it is lost once it could have expired. */
import { rxjs } from '../runner/adapters.js'

const { concatMap, defer, expand, timeout, timer } = rxjs

/** As in etcd's own client. */
const RENEWALS_PER_TTL = 3

/**
 * @template Lease
 * @param {number} ttlMs
 * @param {() => Promise<Lease>} grant
 * @param {(lease: Lease) => Promise<boolean>} renew returns whether the lease still exists
 * @returns {import('rxjs').Observable<unknown>} emits each confirmation, and errors at the loss
 */
export function renewedLease(ttlMs, grant, renew) {
  const granted = defer(async () => {
    const askedMs = performance.now()
    return { lease: await grant(), askedMs }
  })
  /** @param {Lease} lease */
  const extend = async (lease) => {
    const askedMs = performance.now()
    if (!(await renew(lease))) throw new Error('the lease has expired')
    return { lease, askedMs }
  }
  return granted.pipe(
    expand(({ lease, askedMs }) => {
      const until = (ms) => Math.max(1, askedMs + ms - performance.now())
      return timer(until(ttlMs / RENEWALS_PER_TTL)).pipe(
        concatMap(() => extend(lease)),
        timeout(until(ttlMs)),
      )
    }),
  )
}
