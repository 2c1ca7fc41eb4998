/** Reports the failures of an application's handlers, jobs and long-lived streams. */
import { type MonoTypeOperatorFunction, identity, isObservable, tap } from 'rxjs'
import { isObject } from '../base/fields.ts'
import { textProperty } from '../base/thrown-text.ts'
import { excuse } from '../runtime/awaited-calls.ts'
import { describeThrown, throwSiteOf } from '../ports/facilities/error-reports.ts'
import { servicesBehind } from '../ports/node-services.ts'

/** The `replyWith` handler functions that have already caused a warning. */
const failedFunctions = new WeakSet<object>()

/** A handler of `handle`, `serve` or `replyWith`. */
export interface ReportedHandler {
  readonly mailbox: object
  /** The name of the handler's definition. */
  readonly name?: string | undefined
  /** The handler function, which identifies a handler that has no name. */
  readonly project?: object | undefined
  readonly failed?: unknown
  /**
   * Whether the handler's calls are counted in the call metrics, which then also log their errors.
   */
  readonly hasMeter: boolean
}

/**
 * Returns whether a handler's error looks like a bug, because it has no `code` or comes from
 * Node.js itself.
 */
export function isBug(error: unknown): boolean {
  const code = textProperty(error, 'code') ?? 'HANDLER_FAILED'
  return (
    code === 'HANDLER_FAILED' ||
    code.startsWith('ERR_') ||
    textProperty(error, 'syscall') !== undefined
  )
}

/**
 * Logs or warns of a bug in a handler on the node that ran it, because the stack trace is not sent
 * to the caller.
 */
export function reportHandlerFailure(handler: ReportedHandler, error: unknown): void {
  const { mailbox, name, project, failed, hasMeter } = handler
  const services = servicesBehind(mailbox)
  const code = textProperty(error, 'code') ?? 'HANDLER_FAILED'
  if (services === undefined || !isBug(error)) return
  const { errors, tallies } = services
  if (tallies?.expected.has(code) === true) return
  if (!hasMeter) errors.unmetered.next({ name: name ?? 'replyWith', error })
  if (errors.isLogged || failed !== undefined) return
  if (project !== undefined) {
    if (failedFunctions.has(project)) return
    failedFunctions.add(project)
  }
  const what = name === undefined ? 'a handler of replyWith' : `the handler of "${name}"`
  const advice = 'to see its further failures, call logTo or pass a `failed` sink'
  // Identify an unnamed handler by where it threw, because inside `boundedMergeMap` each request
  // creates a new handler function.
  errors.warnOnce(
    `handler ${name ?? throwSiteOf(error)}`,
    `${what} has failed (${advice}): ${describeThrown(error)}`,
  )
}

/**
 * An operator that records a stream's error, so that `health` can report the failed stream. The
 * error still reaches the subscriber.
 */
export function countFailure<T>(mailbox: object, name: string): MonoTypeOperatorFunction<T> {
  const tallies = servicesBehind(mailbox)?.tallies
  return tallies ? tap({ error: (error) => tallies.addStreamFailure(name, error) }) : identity
}

/**
 * Warns if an async job has resolved with an Observable, a Subscription or a timer. The job is then
 * over, although its author meant that work to go on.
 *
 * @param job a phrase that names the job in the warning
 */
export function checkJobResult(mailbox: object, job: string, result: unknown): void {
  if (!isObject(result)) return
  const isRunning = typeof (result['unsubscribe'] ?? result['hasRef']) === 'function'
  if (!isObservable(result) && !isRunning) return
  excuse(result)
  const [what, form] = isObservable(result)
    ? ['an Observable, which does not run', 'defer(setUp).pipe(switchMap(() => observable))']
    : ['a Subscription or a timer, which nothing stops', 'new Observable(() => start())']
  const services = servicesBehind(mailbox)
  services?.errors.warnOnceInProcess(
    `${services.cluster} ${job}`,
    `${job} has resolved with ${what}. A job ends when its promise settles: stay in it until ` +
      `its signal aborts, or drop async and return ${form}`,
  )
}
