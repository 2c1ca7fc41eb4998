import { type ClusterNode, defineRequest, handle, oneOf, request } from 'rx-cluster'
import { type Subscription, firstValueFrom } from 'rxjs'
import { z } from 'zod'

const Hit = defineRequest({ name: 'hit', request: z.string(), reply: z.number() })

/** Counts the hits of the keys that this node owns, in windows. Call this on every instance. */
export function countHits(node: ClusterNode, windowMs: number): Subscription {
  const counts = new Map<string, number>()
  function count(key: string): number {
    const hits = (counts.get(key) ?? 0) + 1
    if (hits === 1) setTimeout(() => counts.delete(key), windowMs).unref()
    counts.set(key, hits)
    return hits
  }
  return handle(node, Hit, ({ msg }) => count(msg), { offer: true }).subscribe()
}

/** Counts one hit of a key, and returns whether it is within the limit of its window. */
export async function isAllowed(node: ClusterNode, key: string, limit: number): Promise<boolean> {
  // If the owner is lost, `idempotent` takes the hit to the next one, whose count starts anew.
  const reply = request(node, oneOf({ key }), Hit, key, { idempotent: true })
  const { msg: hits } = await firstValueFrom(reply)
  return hits <= limit
}
