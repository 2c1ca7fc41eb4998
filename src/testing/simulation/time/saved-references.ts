/**
 * Intercepts the references that packages save as they load, such as lodash's
 * `nativeRandom = Math.random`.
 *
 * Importing `rx-cluster/testing` permanently replaces these functions with wrappers. They forward
 * to the running simulation if it has its own version, and otherwise to the original function.
 */
import { syncBuiltinESMExports } from 'node:module'
import { requireFrom } from '../../library-folder.ts'
import type { Below } from './call-site.ts'
import type { Replacements } from './replacements.ts'

type AnyFunction = (...args: unknown[]) => unknown

/**
 * The simulated implementation of a function. `below` is where to cut the stack to find the caller.
 */
export type Target = (args: unknown[], below: Below) => unknown

/**
 * The key under which a wrapper stores the original function. It avoids double wrapping, because
 * Jest reloads this module for each test file, but not `node:crypto`.
 */
const ORIGINAL = Symbol.for('rx-cluster.original')

const targets = new Map<string, Target>()

/**
 * The packages known to have saved the original functions, because they loaded before the wrappers
 * were installed.
 */
export const loadedTooEarly = new Set<string>()

/**
 * Installs the forwarding functions. Call it once.
 *
 * @param onFilled called just before `randomFillSync` or `getRandomValues` fills a buffer with real
 *   random bytes
 */
export function forwardSavedReferences(onFilled: (buffer: unknown, below: Below) => void): void {
  const crypto = process.getBuiltinModule('node:crypto')
  const sources: readonly (readonly [object, string])[] = [
    [Math, 'random'],
    [Date, 'now'],
    [crypto, 'randomUUID randomBytes randomInt randomFill randomFillSync'],
    [Object.getPrototypeOf(crypto.webcrypto) as object, 'randomUUID getRandomValues'],
  ]
  for (const [object, keys] of sources) {
    for (const key of keys.split(' ')) {
      const current = Reflect.get(object, key) as AnyFunction & { [ORIGINAL]?: AnyFunction }
      const original = current[ORIGINAL] ?? current
      const fills = key === 'randomFillSync' || key === 'getRandomValues'
      const forwardedCall = function (this: unknown, ...args: unknown[]): unknown {
        const target = targets.get(key)
        if (target !== undefined) return target(args, forwardedCall)
        if (fills) onFilled(args[0], forwardedCall)
        return original.apply(this, args)
      }
      // `Reflect.set` fails silently if the built-ins are frozen.
      Reflect.set(object, key, Object.assign(forwardedCall, { [ORIGINAL]: original }))
    }
  }
  syncBuiltinESMExports()
  for (const file of Object.keys(requireFrom(process.execPath).cache ?? {})) {
    const name = /node_modules[/\\](lodash[\w.-]*|uuid)[/\\]/.exec(file)?.[1]
    if (name !== undefined) loadedTooEarly.add(name)
  }
}

/**
 * Forwards calls of the wrapped functions named `key` to `target`, until `replacements` are
 * restored.
 */
export function forwardTo(replacements: Replacements, key: string, target: Target): void {
  const previous = targets.get(key)
  targets.set(key, target)
  replacements.onRestore(() => (previous ? targets.set(key, previous) : targets.delete(key)))
}

/** Whether a line of a stack is in a forwarding function. */
export function isForwarding(line: string): boolean {
  return line.includes('forwardedCall')
}
