/**
 * Stock in the store, which changes once for each request.
 *
 * An instance that reaches no majority of the members waits, which is why `add` has a timeout.
 * After a timeout, the update may still take effect, so the client must repeat its request to find
 * out. If the first answer is lost, nobody sees `isRepeat: false`, so do not let a later step
 * depend on it.
 *
 * An id that is reused for another amount would pass as a repeat, so the amount is the request's
 * `fingerprint`. Fingerprints are compared as text, so keep their format across your releases.
 */
import type { ClusterNode } from 'rx-cluster'
import { connectStore, updateOnce } from 'rx-cluster/raft'
import { firstValueFrom, tap, timeout } from 'rxjs'
import { z } from 'zod'

/** A client of a group that was replaced never works again, so its process needs a restart. */
function exitIfReplaced(error: { code?: string }) {
  if (error.code !== 'GROUP_REPLACED') return
  console.error(error)
  process.exit(1)
}

/** Call it once on every instance. `members` is [1] on a laptop, and [1, 2, 3] in production. */
export function stockOf(node: ClusterNode, members: number[]) {
  const store = connectStore(node, { group: 'store', members })
  const schema = z.number()

  /** A negative amount takes items out. After a timeout, call it again with the same `requestId`. */
  function add(item: string, amount: number, requestId: string) {
    const order = { key: `stock/${item}`, requestId, fingerprint: `${amount}`, schema }
    const updated = updateOnce(store, order, (count = 0) => {
      if (count + amount < 0) throw new Error(`only ${count} ${item} are left`)
      return count + amount
    })
    return firstValueFrom(updated.pipe(timeout(5_000), tap({ error: exitIfReplaced })))
  }
  return { store, add }
}
