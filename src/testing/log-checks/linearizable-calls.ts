/** Linearizability of the calls of `recordCalls`, as a check over the trace. */
import { type Observable, defer, mergeMap } from 'rxjs'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { TraceEvent } from '../../node/recording/trace-event.ts'
import { checkModelAndOptions } from '../linearizable/check-history.ts'
import type { Model } from '../linearizable/history.ts'
import { type LinearizableOptions, linearizable } from '../linearizable/linearizable.ts'
import { textOf } from '../values.ts'
import { type TracedCall, TracedCalls, describeCall } from './record-calls.ts'
import { readCounterOf } from '../simulation/checks/trace-checks.ts'

const LISTED_MAX = 6

/**
 * Creates a check, for use with `world.check`, that builds the history of the outputs of
 * `recordCalls` and passes it to `linearizable` after each answer. A call whose client has crashed
 * may take effect at any later time, or never.
 *
 * ```ts
 * world.check('linearizable', linearizableCalls(registerModel))
 * ```
 *
 * The check throws `CHECK_FAILED` if a history has too many concurrent calls to be decided.
 */
export function linearizableCalls<State, Input, Output>(
  model: Model<State, Input, Output>,
  options: LinearizableOptions = {},
): (trace: Observable<TraceEvent>) => Observable<string> {
  checkModelAndOptions('linearizableCalls', model, options)
  const partOf = ({ input }: TracedCall): unknown => model.partition?.(input as Input)
  const problemsOf = (answered: TracedCall, all: readonly TracedCall[]): readonly string[] => {
    const history = all.filter((call) => partOf(call) === partOf(answered))
    const { verdict, window = [] } = linearizable(history, model as Model, options)
    if (verdict === 'yes') return []
    if (verdict === 'unknown') {
      const advice = 'make fewer calls, give the model a partition, or raise configurationsMax'
      const problem = `cannot decide whether ${history.length} calls are linearizable`
      throw new ClusterError('CHECK_FAILED', `${problem}: ${advice}`)
    }
    const others = (window as readonly TracedCall[]).filter((call) => call !== answered)
    const context = others
      .slice(-LISTED_MAX)
      .map((call) => `${describeCall(call)} (${endOf(call)})`)
    return [
      `${describeCall(answered)} cannot return ${textOf(answered.output)}` +
        (context.length === 0 ? '' : `, given ${context.join(', ')}`),
    ]
  }
  return (trace) =>
    defer(() => {
      const calls = new TracedCalls()
      const countRead = readCounterOf(trace)
      return trace.pipe(
        mergeMap((event) => {
          const call = calls.note(event)
          if (call === undefined || call.end === Infinity) return []
          countRead()
          return problemsOf(call, calls.all)
        }),
      )
    })
}

function endOf({ output, answeredMs }: TracedCall): string {
  if (answeredMs === undefined) return 'no answer'
  return `returned${output === undefined ? '' : ` ${textOf(output)}`} at ${Math.floor(answeredMs)} ms`
}
