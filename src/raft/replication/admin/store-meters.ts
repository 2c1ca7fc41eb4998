/** Counts and times the calls to a node's stores, separately from the calls to services. */
import { type Observable, defer, tap } from 'rxjs'
import { type CallMeter, CallMeters } from '../../../services/flow/call-meters.ts'
import { nodePart, servicesOf } from '../../../common/ports/node-services.ts'

/** Returns the meter of a store's call, such as `put`. */
export type MeterOf = (call: string) => CallMeter | undefined

/**
 * Returns the meters of a node's stores, or undefined for a user-made mailbox without
 * `NodeServices`. Each meter is named `store GROUP: CALL`.
 */
export const storeMetersOf = nodePart((mailbox): CallMeters | undefined => {
  const tallies = servicesOf(mailbox)?.tallies
  return tallies && new CallMeters(tallies.nowMs)
})

/** Splits the name of a meter into its group and its call. */
export function storeCallOf(name: string): { readonly group: string; readonly call: string } {
  const [, group = name, call = name] = /^store (.*): (\w+)$/s.exec(name) ?? []
  return { group, call }
}

/** Returns the meters of one store handle. Each meter is created when its call is first used. */
export function metersFor(mailbox: object, group: string): MeterOf {
  const meters = storeMetersOf(mailbox)
  const known = new Map<string, CallMeter>()
  return (call) => {
    let meter = known.get(call)
    if (meter === undefined && meters !== undefined) {
      meter = meters.of(
        'caller',
        call === 'watch' ? 'stream' : 'request',
        `store ${group}: ${call}`,
      )
      known.set(call, meter)
    }
    return meter
  }
}

/** Counts each subscription as a call that lasts until it fails or is cancelled. */
export function countedWatch<T>(
  source: Observable<T>,
  meter: CallMeter | undefined,
): Observable<T> {
  if (meter === undefined) return source
  return defer(() => {
    const startMs = meter.start()
    const error = (cause: unknown): void => meter.fail(startMs, cause)
    const end = (): void => meter.cancel(startMs)
    return source.pipe(tap({ error, complete: end, unsubscribe: end }))
  })
}
