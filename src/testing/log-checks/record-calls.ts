/** The operator `recordCalls`, and a reader that extracts its calls from a trace. */
import { type Observable, type OperatorFunction, defer, map, mergeMap, startWith, take } from 'rxjs'
import { A_FUNCTION, checkArgument, invalidArgument } from '../../common/model/check-arguments.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { TraceEvent } from '../../node/recording/trace-event.ts'
import { textOf } from '../values.ts'
import { copyValue } from '../simulation/async/fakes/copy-value.ts'

/**
 * An output that reports a client's call, or the answer to it. The number pairs them, and is unique
 * among the open calls of a process.
 */
export type CallRecord<Input = unknown, Output = unknown> =
  | { readonly call: number; readonly input: Input }
  | { readonly answer: number; readonly output: Output }

/**
 * Performs each input as a call, concurrently, and emits the call and its answer. Merge the result
 * into a protocol's outputs, where `linearizableCalls` and `answersEveryCall` find them.
 *
 * ```ts
 * commands.pipe(map(({ args }) => args), recordCalls((input) => client.send(input)))
 * ```
 *
 * Use it once in a process, because each subscription numbers its calls from 1.
 *
 * @param perform returns the answer as its first value. A call that completes without one stays
 *   unanswered, and may still take effect. An error passes through
 */
export function recordCalls<Input, Output>(
  perform: (input: Input) => Observable<Output> | PromiseLike<Output>,
): OperatorFunction<Input, CallRecord<Input, Output>> {
  checkArgument('recordCalls', 'perform', perform, A_FUNCTION)
  return mergeMap((input, index) =>
    defer(() => perform(input)).pipe(
      take(1),
      map((output) => ({ answer: index + 1, output })),
      startWith({ call: index + 1, input }),
    ),
  )
}

/**
 * A call as an operation of a history. `start` and `end` are positions in the sequence of all calls
 * and answers.
 */
export interface TracedCall {
  readonly client: Pid
  readonly input: unknown
  output?: unknown
  readonly start: number
  end: number
  readonly calledMs: number
  answeredMs?: number
}

/** Pairs the calls and answers of a trace. */
export class TracedCalls {
  readonly all: TracedCall[] = []
  /** The unanswered calls of each running process. */
  readonly #open = new Map<Pid, Map<unknown, TracedCall>>()
  #position = 0

  /** Returns whether the process that made a call still waits for its answer. */
  isAwaited(call: TracedCall): boolean {
    return [...(this.#open.get(call.client)?.values() ?? [])].includes(call)
  }

  /** @returns the call that the event begins or answers, if any */
  note(event: TraceEvent): TracedCall | undefined {
    if (event.type === 'crashed' || (event.type === 'started' && !event.isReopened))
      this.#open.delete(event.pid)
    if (event.type !== 'output') return undefined
    const { pid, atMs } = event
    const value = Object(event.value) as Readonly<Record<string, unknown>>
    const open = this.#open.get(pid) ?? new Map<unknown, TracedCall>()
    this.#open.set(pid, open)
    if (typeof value['call'] === 'number' && 'input' in value) {
      const { call: number, input } = snapshotOf(value)
      if (open.has(number)) throw misuse(`node ${pid} has two open calls with the number ${number}`)
      const call = { client: pid, input, start: this.#position++, end: Infinity, calledMs: atMs }
      open.set(number, call)
      this.all.push(call)
      return call
    }
    if (typeof value['answer'] !== 'number' || !('output' in value)) return undefined
    const { answer: number, output } = snapshotOf(value)
    const call = open.get(number)
    if (call === undefined) throw misuse(`node ${pid} answers call ${number}, which is not open`)
    open.delete(number)
    return Object.assign(call, { output, end: this.#position++, answeredMs: atMs })
  }
}

/** Describes a call by its input, node and time. */
export function describeCall({ client, input, calledMs }: TracedCall): string {
  return `${textOf(input)} of node ${client} at ${Math.floor(calledMs)} ms`
}

/**
 * Deep-copies plain data, because a process may answer with its own Set or array and mutate it
 * later.
 */
function snapshotOf<T>(value: T): T {
  return copyValue(value, { function: (one) => one, object: () => undefined })
}

function misuse(problem: string): Error {
  return invalidArgument('recordCalls', [`${problem}: subscribe to it once in each process`])
}
