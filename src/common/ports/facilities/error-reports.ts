/** Makes sure that a crash or a mistake reaches the user: in the node's log, or as a warning. */
import { Subject } from 'rxjs'
import { remember } from '../../base/remember.ts'
import { messageOf, textProperty } from '../../base/thrown-text.ts'
import type { Environment } from '../environment.ts'

/** Keys may be made from data. One that has been forgotten may cause its warning again. */
const KEYS_MAX = 1_024

/** The keys of `warnOnceInProcess`, by the function that prints. A run of `explore` has none. */
const sharedKeys = new WeakMap<object, Map<string, true>>()

/** The reports of one node. */
export class ErrorReports {
  /** The failures of handlers that no meter counts. Only logs subscribe. */
  readonly unmetered = new Subject<{ readonly name: string; readonly error: unknown }>()
  readonly #environment: Pick<Environment, 'warn'>
  readonly #keys = new Map<string, true>()

  constructor(environment: Pick<Environment, 'warn'>) {
    this.#environment = environment
  }

  /** Whether `logTo`, or the logger of NestJS, gets the node's records. */
  get isLogged(): boolean {
    return this.unmetered.observed
  }

  warnOnce(key: string, message: string): void {
    this.#warnIfNew(this.#keys, key, message)
  }

  /** Warns of a mistake in code that all nodes of this process may share. */
  warnOnceInProcess(key: string, message: string): void {
    const { warn } = this.#environment
    if (warn === undefined) return
    const keys = sharedKeys.get(warn) ?? new Map<string, true>()
    sharedKeys.set(warn, keys)
    this.#warnIfNew(keys, key, message)
  }

  #warnIfNew(keys: Map<string, true>, key: string, message: string): void {
    const isNew = !keys.has(key)
    remember(keys, key, true, KEYS_MAX)
    if (isNew) this.#environment.warn?.(message)
  }
}

/** Returns the message and the stack of what was thrown, and those of its cause. Never throws. */
export function describeThrown(error: unknown): string {
  const own = stackOf(error)
  try {
    const { cause } = error as Error
    return cause === undefined ? own : `${own}\nCaused by: ${stackOf(cause)}`
  } catch {
    return own
  }
}

/** Returns the first frame of an error's stack, or '' if there is none. */
export function throwSiteOf(error: unknown): string {
  return /^ +at .*/m.exec(textProperty(error, 'stack') ?? '')?.[0] ?? ''
}

function stackOf(error: unknown): string {
  const [message, stack = ''] = [messageOf(error), textProperty(error, 'stack')]
  return stack.includes(message) ? stack : `${message}\n${stack}`.trimEnd()
}
