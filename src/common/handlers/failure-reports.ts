/** Reports the failures of an application's handlers, jobs and long-lived streams. */
import { type MonoTypeOperatorFunction, identity, isObservable, tap } from 'rxjs'
import { isObject } from '../base/fields.ts'
import { textProperty } from '../base/thrown-text.ts'
import { excuse, isDurableResult } from '../runtime/awaited-calls.ts'
import { describeThrown, throwSiteOf } from '../ports/facilities/error-reports.ts'
import { servicesBehind } from '../ports/node-services.ts'

/** The functions of `replyWith` that have failed. */
const failedFunctions = new WeakSet<object>()

/** A handler of `handle`, `serve` or `replyWith`. */
export interface ReportedHandler {
  readonly mailbox: object
  /** That of its definition. */
  readonly name?: string | undefined
  /** Identifies a handler without a name. */
  readonly project?: object | undefined
  readonly failed?: unknown
  /** Whether a meter counts its calls, and tells the log of their errors. */
  readonly hasMeter: boolean
}

/** Returns whether a handler's error is a bug: it has no code, or comes from Node.js itself. */
export function isBug(error: unknown): boolean {
  const code = textProperty(error, 'code') ?? 'HANDLER_FAILED'
  return (
    code === 'HANDLER_FAILED' ||
    code.startsWith('ERR_') ||
    textProperty(error, 'syscall') !== undefined
  )
}

/** Shows the stack of a bug at its provider, since no stack reaches the caller. */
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
  // Within `boundedMergeMap`, each request has a `replyWith` and a function of its own.
  errors.warnOnce(
    `handler ${name ?? throwSiteOf(error)}`,
    `${what} has failed (${advice}): ${describeThrown(error)}`,
  )
}

/** Lets `health` name a stream that an error has ended. Its subscriber gets the error. */
export function countFailure<T>(mailbox: object, name: string): MonoTypeOperatorFunction<T> {
  const tallies = servicesBehind(mailbox)?.tallies
  return tallies ? tap({ error: (error) => tallies.addStreamFailure(name, error) }) : identity
}

/**
 * Warns if the promise of a job has resolved with work that goes on, or has yet to start.
 *
 * @param job names it in a sentence
 */
export function checkJobResult(mailbox: object, job: string, result: unknown): void {
  if (!isObject(result) || isDurableResult(result)) return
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
