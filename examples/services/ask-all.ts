/**
 * Asks every instance. A request has one receiver, so `askAll` sends one to each instance that
 * handles it with `offer: true`.
 */
import { type ClusterNode, defineRequest, providers, request } from 'rx-cluster'
import { catchError, mergeAll, mergeMap, of, take, toArray } from 'rxjs'
import { z } from 'zod'

export const Load = defineRequest({ name: 'load', request: z.null(), reply: z.number() })

/** Emits one list, with each provider's reply or error. */
export function askAll(node: ClusterNode) {
  const ask = (pid: number) =>
    request(node, pid, Load, null).pipe(catchError((error) => of({ pid, error })))
  return providers(node, Load).pipe(take(1), mergeAll(), mergeMap(ask), toArray())
}
