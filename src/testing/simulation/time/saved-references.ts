/**
 * Reaches the references that packages save as they load, such as lodash's `nativeRandom = Math.random`.
 *
 * Importing `rx-cluster/testing` replaces these functions, for good, by ones that forward: to the
 * simulation while one runs, and otherwise to the original.
 */
import { syncBuiltinESMExports } from 'node:module'
import { requireFrom } from '../../library-folder.ts'
import type { Below } from './call-site.ts'
import type { Replacements } from './replacements.ts'

type AnyFunction = (...args: unknown[]) => unknown

/** Does the work of a function. The frame under `below` is that of its caller. */
export type Target = (args: unknown[], below: Below) => unknown

/** Jest loads this module anew for each test file, but not `node:crypto`. */
const ORIGINAL = Symbol.for('rx-cluster.original')

const targets = new Map<string, Target>()

/** The packages that saved the original functions, as far as they are known. */
export const loadedTooEarly = new Set<string>()

/**
 * Installs the forwarding functions. Call it once.
 *
 * @param onFilled is told of a buffer that is filled with random bytes outside any simulation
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
      // Fails without an error where the built-ins are frozen.
      Reflect.set(object, key, Object.assign(forwardedCall, { [ORIGINAL]: original }))
    }
  }
  syncBuiltinESMExports()
  for (const file of Object.keys(requireFrom(process.execPath).cache ?? {})) {
    const name = /node_modules[/\\](lodash[\w.-]*|uuid)[/\\]/.exec(file)?.[1]
    if (name !== undefined) loadedTooEarly.add(name)
  }
}

/** Leads the saved references to the functions of this name to `target`, until `replacements` end. */
export function forwardTo(replacements: Replacements, key: string, target: Target): void {
  const previous = targets.get(key)
  targets.set(key, target)
  replacements.onRestore(() => (previous ? targets.set(key, previous) : targets.delete(key)))
}

/** Whether a line of a stack is in a forwarding function. */
export function isForwarding(line: string): boolean {
  return line.includes('forwardedCall')
}
