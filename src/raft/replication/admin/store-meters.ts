/** Counts and times the calls of a node's stores. They are kept apart from the calls of services. */
import { type MonoTypeOperatorFunction, Observable, identity } from 'rxjs'
import { CallMeters } from '../../../services/flow/call-meters.ts'
import { nodePart, servicesOf } from '../../../common/ports/node-services.ts'

/** Returns an operator that counts each subscription as a call. */
export type Metered = <T>(call: string) => MonoTypeOperatorFunction<T>

/** Returns undefined for a hand-made mailbox. A meter's name is `store GROUP: CALL`. */
export const storeMetersOf = nodePart((mailbox): CallMeters | undefined => {
  const tallies = servicesOf(mailbox)?.tallies
  return tallies && new CallMeters(tallies.nowMs)
})

/** Splits the name of a meter. */
export function storeCallOf(name: string): { readonly group: string; readonly call: string } {
  const [, group = name, call = name] = /^store (.*): (\w+)$/s.exec(name) ?? []
  return { group, call }
}

/** A call succeeds with its first value. A watch lasts until it fails or is cancelled. */
export function meteredFor(mailbox: object, group: string): Metered {
  const meters = storeMetersOf(mailbox)
  const operators = new Map<string, MonoTypeOperatorFunction<never>>()
  return <T>(call: string) => {
    if (meters === undefined) return identity
    let operator = operators.get(call)
    if (operator === undefined) operators.set(call, (operator = operatorOf(meters, group, call)))
    return operator as unknown as MonoTypeOperatorFunction<T>
  }
}

function operatorOf<T>(
  meters: CallMeters,
  group: string,
  call: string,
): MonoTypeOperatorFunction<T> {
  const isWatch = call === 'watch'
  const meter = meters.of('caller', isWatch ? 'stream' : 'request', `store ${group}: ${call}`)
  return (source) =>
    new Observable((subscriber) => {
      const startMs = meter.start()
      let isOpen = true
      const subscription = source.subscribe({
        next: (value) => {
          if (isOpen && !isWatch) {
            isOpen = false
            meter.succeed(startMs)
          }
          subscriber.next(value)
        },
        error: (error: unknown) => {
          if (isOpen) meter.fail(startMs, error)
          isOpen = false
          subscriber.error(error)
        },
        complete: () => subscriber.complete(),
      })
      return () => {
        if (isOpen) meter.cancel(startMs)
        isOpen = false
        subscription.unsubscribe()
      }
    })
}
