/** Makes sure that a crash or a mistake reaches the user: in the node's log, or as a warning. */
import { Subject } from 'rxjs'
import { remember } from '../../base/remember.ts'
import { messageOf, textProperty } from '../../base/thrown-text.ts'
import type { Environment } from '../environment.ts'

/**
 * The most warning keys to remember, since keys may be built from user data. An evicted key may
 * warn again.
 */
const KEYS_MAX = 1_024

/**
 * The keys that `warnOnceInProcess` has already warned about, for each `warn` function. A run of
 * `explore` starts with none.
 */
const sharedKeys = new WeakMap<object, Map<string, true>>()

/** Reports the errors and warnings of one node. */
export class ErrorReports {
  /**
   * Emits the errors that look like bugs, from handlers without call metrics. Only loggers
   * subscribe.
   */
  readonly unmetered = new Subject<{ readonly name: string; readonly error: unknown }>()
  readonly #environment: Pick<Environment, 'warn'>
  readonly #keys = new Map<string, true>()

  constructor(environment: Pick<Environment, 'warn'>) {
    this.#environment = environment
  }

  /** Whether a logger (`logTo`, or the NestJS logger) is attached to the node. */
  get isLogged(): boolean {
    return this.unmetered.observed
  }

  warnOnce(key: string, message: string): void {
    this.#warnIfNew(this.#keys, key, message)
  }

  /**
   * Warns once per process instead of once per node, for a mistake in code that several nodes may
   * share.
   */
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

/**
 * Returns the message and stack trace of a thrown value, followed by those of its `cause`. Never
 * throws.
 */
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
