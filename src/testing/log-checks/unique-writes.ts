/**
 * A fast linearizability check for a register whose written values are unique. The general search
 * is exponential in the number of calls pending during an outage. Here each read identifies its
 * write, so it suffices to check that no two values must each precede the other (Gibbons and
 * Korach, "Testing Shared Memories", 1997).
 */
import { type Observable, defer, mergeMap } from 'rxjs'
import type { TraceEvent } from '../../node/recording/trace-event.ts'
import { textOf } from '../values.ts'
import { type TracedCall, TracedCalls, describeCall } from './record-calls.ts'

/**
 * Among the write and the reads of one value, the call that ended first and the call that began
 * last.
 */
interface Zone {
  first: TracedCall | 'initial'
  last?: TracedCall
}

/** Checks the calls whose inputs are `{ type: 'read' }` and `{ type: 'write', value }`. */
export function linearizableUniqueWrites(trace: Observable<TraceEvent>): Observable<string> {
  return defer(() => {
    const calls = new TracedCalls()
    const zones = new Map<unknown, Zone>([[undefined, { first: 'initial' }]])
    const problemsOf = (call: TracedCall): readonly string[] => {
      const { type, value } = call.input as { readonly type: string; readonly value?: unknown }
      if (type === 'write' && call.end === Infinity) zones.set(value, { first: call, last: call })
      if (type === 'write' || call.end === Infinity) return []
      const problem = `${describeCall(call)} cannot return ${textOf(call.output)}`
      const zone = zones.get(call.output)
      if (zone === undefined) return [`${problem}, which nobody has written`]
      if (call.end < endOf(zone)) zone.first = call
      if (call.start > startOf(zone)) zone.last = call
      for (const [newer, other] of zones) {
        if (other !== zone && endOf(zone) < startOf(other) && endOf(other) < startOf(zone))
          return [
            `${problem}, because ${textOf(newer)} had replaced it: see ${describeCall(other.last as TracedCall)}`,
          ]
      }
      return []
    }
    return trace.pipe(
      mergeMap((event) => {
        const call = calls.note(event)
        return call === undefined ? [] : problemsOf(call)
      }),
    )
  })
}

function endOf({ first }: Zone): number {
  return first === 'initial' ? -1 : first.end
}

function startOf({ last }: Zone): number {
  return last?.start ?? -1
}
