/** Binds a ROUTER in a way that is safe on this thread. */
import { isMainThread } from 'node:worker_threads'
import type { Router } from 'zeromq'

/**
 * The addon binds on a thread of its own, and the socket must not be used meanwhile. It aborts the
 * process if a worker ends during that time, so a worker binds by itself.
 */
export async function bindRouter(router: Router, address: string): Promise<void> {
  return isMainThread ? router.bind(address) : router.bindSync(address)
}
