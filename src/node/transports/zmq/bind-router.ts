/** Binds a ROUTER in a way that is safe on this thread. */
import { isMainThread } from 'node:worker_threads'
import type { Router } from 'zeromq'

/**
 * Binds asynchronously on the main thread, and synchronously in a worker. The addon's asynchronous
 * bind runs on a separate thread, during which the socket must not be used, and it aborts the
 * process if a worker ends meanwhile.
 */
export async function bindRouter(router: Router, address: string): Promise<void> {
  return isMainThread ? router.bind(address) : router.bindSync(address)
}
