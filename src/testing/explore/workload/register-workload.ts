/** `registerWorkload`: the clients, commands and checks that test a protocol as a register. */
import {
  type Observable,
  Subject,
  exhaustMap,
  filter,
  first,
  ignoreElements,
  interval,
  map,
  merge,
  tap,
  timer,
} from 'rxjs'
import {
  AN_OBSERVABLE,
  A_FUNCTION,
  A_PID,
  checkArgument,
  checkOptions,
  invalidArgument,
  numberFrom,
} from '../../../common/model/check-arguments.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { ClusterNode } from '../../../node/cluster-node.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { ANSWERED_IN_TIME } from '../../simulation/run-stats/counts.ts'
import { answersEveryCall } from '../../log-checks/answers-every-call.ts'
import { type AppliedEntry, oneEntryPerIndex } from '../../log-checks/one-entry-per-index.ts'
import { type CallRecord, recordCalls } from '../../log-checks/record-calls.ts'
import { linearizableUniqueWrites } from '../../log-checks/unique-writes.ts'
import type { AsyncWorld, SimulatedLocal } from '../../simulation/world.ts'
import { targetsOf } from '../faults/lasting-faults.ts'
import type { Scenario } from '../scenario.ts'
import type { Plan, PlanCommand } from '../shared/plan.ts'
import { registerCommands } from './register-commands.ts'

/** A call of a client. Its id is unique in a run, and so is the value of a write. */
export type RegisterCall =
  | { readonly id: number; readonly type: 'read' }
  | { readonly id: number; readonly type: 'write'; readonly value: number }

/** Options for `registerWorkload`. Pass either `appliedOf` or `answerOf`. */
export interface RegisterWorkloadOptions<Output = unknown> {
  /** Runs your protocol. It gets the calls of this node's client, and your own commands. */
  readonly protocol: (
    node: ClusterNode,
    local: SimulatedLocal,
    calls: Observable<RegisterCall>,
    commands: Observable<PlanCommand>,
  ) => Observable<Output>
  /**
   * For a log: extracts the applied entry from an output, if it has one. Each process must apply the
   * log from its start. Commands that are no calls are skipped. All nodes must agree on all fields.
   */
  readonly appliedOf?:
    | ((output: Output) => { readonly index: number; readonly command: unknown } | undefined)
    | undefined
  /**
   * For a protocol that keeps the register itself: extracts the answer to a call of this node from
   * an output, if it has one. A read before the first write has the value undefined or null.
   */
  readonly answerOf?:
    ((output: Output) => { readonly id: number; readonly value?: unknown } | undefined) | undefined
  /** How often a client repeats an unanswered call. Default: 300 with `appliedOf`, and otherwise never. */
  readonly retryMs?: number | undefined
  /** The nodes that have a client. Default: all. */
  readonly clients?: readonly Pid[] | undefined
  /** Your own commands, such as changes of members. They cannot be named `read` or `write`. */
  readonly commands?: Scenario['commands'] | undefined
  /** Your own checks. The trace has the calls and answers beside the protocol's outputs. */
  readonly checks?: ((world: AsyncWorld<Output | CallRecord>, plan: Plan) => unknown) | undefined
}

const NAME = 'registerWorkload'
/** Default of `retryMs` with `appliedOf`: about one election timeout in the Raft paper. */
const RETRY_MS = 300
/**
 * Interval for polling whether the protocol has subscribed. A simulated disk opens a state and a
 * log in less time.
 */
const START_POLL_MS = 20
const AN_ENTRY = {
  expected: '{ index, command } with a number as the index, or undefined',
  accepts: (value: unknown) =>
    typeof Object(value).index === 'number' && 'command' in Object(value),
}
const OPTIONS = {
  required: { protocol: A_FUNCTION },
  optional: {
    appliedOf: A_FUNCTION,
    answerOf: A_FUNCTION,
    retryMs: numberFrom({ min: 1 }),
    clients: {
      expected: 'a list of at least one pid',
      accepts: (value: unknown) =>
        Array.isArray(value) && value.length > 0 && value.every(A_PID.accepts),
    },
    commands: A_FUNCTION,
    checks: A_FUNCTION,
  },
}

type Answer = { readonly id: number; readonly value?: unknown }

/**
 * Returns the `protocol`, `commands` and `checks` of a scenario in which clients read and write one
 * register. Each seed draws from 3 to 60 calls, how they bunch, and to which nodes they go. The checks
 * demand linearizability, an answer to every call, and of a log the same entry at each index. In
 * some seed, a call must be answered before the faults end.
 *
 * ```ts
 * const workload = registerWorkload({
 *   protocol: (node, { disk }, calls) => multiPaxos(node, disk, calls),
 *   appliedOf: ({ index, command }) => ({ index, command }),
 * })
 * await explore({ scenario: { peers: 3, untilMs: 6_000, envelopeFaults: true, ...workload } })
 * ```
 *
 * @throws ClusterError `INVALID_ARGUMENT`
 */
export function registerWorkload<Output>(
  options: RegisterWorkloadOptions<Output>,
): Pick<Scenario, 'protocol' | 'commands' | 'checks'> {
  checkOptions(NAME, options, OPTIONS)
  const { appliedOf, answerOf, clients, retryMs = appliedOf ? RETRY_MS : Infinity } = options
  if ((appliedOf === undefined) === (answerOf === undefined))
    throw invalidArgument(NAME, ['pass either appliedOf, for a log, or answerOf'])
  /** The outputs of the workload's own clients, which must not be passed to `appliedOf`. */
  const records = new WeakSet<object>()
  const isAnswer = (event: TraceEvent): boolean =>
    event.type === 'output' && records.has(event.value as object) && 'answer' in Object(event.value)
  return {
    commands: (random, plan) => {
      const own = options.commands?.(random, plan) ?? []
      if (own.some(isCall))
        throw invalidArgument(NAME, [
          'commands: the names read and write are those of the workload',
        ])
      return [...registerCommands(random, plan, clients ?? targetsOf({}, plan)), ...own]
    },
    protocol: (node, local, commands) => {
      const [calls, answers] = [new Subject<RegisterCall>(), new Subject<Answer>()]
      const outputs = options.protocol(
        node,
        local,
        calls.asObservable(),
        commands.pipe(filter((one) => !isCall(one))),
      )
      checkArgument(NAME, 'the result of protocol', outputs, AN_OBSERVABLE)
      const apply = registerMachine()
      const emit = (output: Output): void => {
        // Output the entry before its answer, so that diverging logs fail the `agreement` check
        // first.
        local.output(output)
        const answer = appliedOf ? apply(appliedOf(output)?.command) : answerOf?.(output)
        if (answer !== undefined) answers.next(answer)
      }
      const perform = (call: RegisterCall): Observable<unknown> =>
        merge(
          answers.pipe(
            filter(({ id }) => id === call.id),
            map(({ value }) => value ?? undefined),
          ),
          (retryMs < Infinity ? timer(0, retryMs) : timer(0)).pipe(
            // Wait until the protocol subscribes: a process that has just started may still be
            // reading its disk.
            exhaustMap(() =>
              calls.observed ? [0] : interval(START_POLL_MS).pipe(first(() => calls.observed)),
            ),
            tap(() => calls.next({ ...call })),
            ignoreElements(),
          ),
        )
      const client = commands.pipe(
        filter(isCall),
        map(callOf),
        recordCalls(perform),
        tap((record) => records.add(record)),
      )
      return merge(outputs.pipe(tap(emit), ignoreElements()), client)
    },
    checks: (world, plan) => {
      const entryOf = (output: unknown): AppliedEntry | undefined => {
        const applied = records.has(output as object) ? undefined : appliedOf?.(output as Output)
        if (applied === undefined) return undefined
        checkArgument(NAME, 'the result of appliedOf', applied, AN_ENTRY)
        const { index, ...entry } = applied
        return { index, entry }
      }
      if (appliedOf) world.check('agreement', oneEntryPerIndex(entryOf))
      world.check('linearizable', linearizableUniqueWrites)
      answersEveryCall(world, plan)
      const { healedMs = 0 } = plan
      // Calls that are all answered after the heal say little about the protocol under faults.
      if (healedMs > 0)
        world.sometimes(ANSWERED_IN_TIME, (event) => event.atMs < healedMs && isAnswer(event))
      return options.checks?.(world as AsyncWorld<Output | CallRecord>, plan)
    },
  }
}

function isCall({ name }: PlanCommand): boolean {
  return name === 'read' || name === 'write'
}

function callOf({ name, args }: PlanCommand): RegisterCall {
  const id = Number(args)
  return name === 'read' ? { id, type: 'read' } : { id, type: 'write', value: id }
}

/**
 * Returns the register state machine of one process. It skips the duplicate commands that retries
 * cause.
 */
function registerMachine(): (command: unknown) => Answer | undefined {
  const applied = new Set<number>()
  let value: number | undefined
  return (command) => {
    const call = Object(command) as RegisterCall
    if ((call.type !== 'read' && call.type !== 'write') || applied.has(call.id)) return undefined
    applied.add(call.id)
    if (call.type === 'write') value = call.value
    return { id: call.id, value }
  }
}
