/**
 * Makes Node.js functions throw if they return real time, random numbers or system information, or
 * do I/O.
 */
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import {
  type Below,
  isBuiltin,
  isHarmless,
  isNode,
  isOwn,
  stackLines,
  userLine,
} from './call-site.ts'
import { nondeterminismError } from './nondeterminism.ts'
import { isForwarding } from './saved-references.ts'
import type { Replacements } from './replacements.ts'

/** The refused functions of one object, and the advice on what to use instead. */
interface RefusedCalls {
  readonly name: string
  readonly object: object
  readonly keys: readonly string[]
  readonly instead: string
}

const RANDOM = "use Math.random() or the process's random(), which are derived from the seed"
const CLOCK = 'use performance.now() or Date.now(), which are virtual'
const MACHINE = 'call it before the simulation starts'
const OUTSIDE = 'do it before the simulation starts, or replace it with a fake'
const CHANNEL = 'use an RxJS Subject, with observeOn(asapScheduler) if it must be asynchronous'
const SYNC = 'use the synchronous version, which does not run on another thread'
const TIMER = "use RxJS's timer() or timeout(), or the protocol's scheduler"

const CRYPTO = `
  randomBytes randomFill randomFillSync randomInt randomUUID randomUUIDv7 pseudoRandomBytes prng rng
  generateKey generateKeySync generateKeyPair generateKeyPairSync generatePrime generatePrimeSync
  getRandomValues`
const KEY_DERIVATION = 'pbkdf2 scrypt hkdf argon2'
const PROCESS = 'hrtime uptime cpuUsage threadCpuUsage'
const RESOURCES = 'resourceUsage memoryUsage availableMemory constrainedMemory'
const PERFORMANCE = `
  mark measure timerify eventLoopUtilization toJSON getEntries getEntriesByName getEntriesByType`

/**
 * Matches the stack frame of `getRandomValues` in `node:crypto`. That function cannot be replaced,
 * but forwards to the one in `webcrypto`.
 */
const FORWARDING = /at getRandomValues \(node:crypto:/

const words = (text: string): readonly string[] => text.trim().split(/\s+/)

/** Returns the names of an object's own functions. */
function functionsOf(object: object): readonly string[] {
  return Object.entries(Object.getOwnPropertyDescriptors(object)).flatMap(([name, { value }]) =>
    typeof value === 'function' ? [name] : [],
  )
}

let cached: readonly RefusedCalls[] | undefined

/** Returns the refused functions of this version of Node.js. */
function refusedCalls(): readonly RefusedCalls[] {
  return (cached ??= findRefusedCalls())
}

function findRefusedCalls(): readonly RefusedCalls[] {
  const fs = process.getBuiltinModule('node:fs')
  const os = process.getBuiltinModule('node:os')
  const processes = process.getBuiltinModule('node:child_process')
  const threads = process.getBuiltinModule('node:worker_threads')
  const hooks = process.getBuiltinModule('node:perf_hooks')
  const temporal = Reflect.get(globalThis, 'Temporal') as { readonly Now: object } | undefined
  const temporalNow = temporal?.Now ?? {}
  const channels = ['MessageChannel', 'BroadcastChannel']
  const ofObject = (
    name: string,
    object: object,
    keys: readonly string[],
    instead: string,
  ): RefusedCalls => ({ name, object, keys, instead })
  return [
    // Replace these first. Doing so makes Node.js 24 load them, and they would permanently capture
    // any function that was already replaced.
    ofObject('', globalThis, ['fetch', 'WebSocket', 'EventSource'], OUTSIDE),
    ofObject('Atomics', Atomics, ['waitAsync'], TIMER),
    ofObject('crypto', process.getBuiltinModule('node:crypto'), words(CRYPTO), RANDOM),
    ofObject('crypto', process.getBuiltinModule('node:crypto'), words(KEY_DERIVATION), SYNC),
    ofObject(
      'crypto',
      Object.getPrototypeOf(globalThis.crypto) as object,
      ['randomUUID', 'getRandomValues'],
      RANDOM,
    ),
    ofObject('process.hrtime', process.hrtime, ['bigint'], CLOCK),
    ofObject('process', process, words(PROCESS), CLOCK),
    ofObject('process', process, words(RESOURCES), MACHINE),
    ofObject('performance', performance, words(PERFORMANCE), CLOCK),
    ofObject(
      'perf_hooks',
      hooks,
      ['monitorEventLoopDelay', 'eventLoopUtilization', 'timerify'],
      CLOCK,
    ),
    ofObject('Temporal.Now', temporalNow, functionsOf(temporalNow), CLOCK),
    ofObject('AbortSignal', AbortSignal, ['timeout'], TIMER),
    ofObject('', globalThis, channels, CHANNEL),
    ofObject('worker_threads', threads, channels, CHANNEL),
    ofObject('worker_threads', threads, ['Worker'], OUTSIDE),
    ofObject(
      'fs',
      fs,
      functionsOf(fs).filter((name) => name.endsWith('Sync')),
      OUTSIDE,
    ),
    ofObject('child_process', processes, functionsOf(processes), OUTSIDE),
    ofObject('os', os, functionsOf(os), MACHINE),
  ]
}

/**
 * Makes the refused functions throw when user code calls them. Node.js, `console` and this library
 * may still call them. This covers named imports (`import { randomUUID } from 'node:crypto'`), but
 * not references saved earlier (`const { randomUUID } = crypto`).
 * @param report called before the error is thrown, in case user code catches it
 */
export function refuseCalls(
  replacements: Replacements,
  report: (error: ClusterError) => void,
): void {
  let checking = false
  const check = (name: string, instead: string, trap: Below): void => {
    // Ignore re-entrant calls: user code may format the stack trace, and call these functions to do
    // so.
    if (checking) return
    checking = true
    try {
      const lines = stackLines(trap).filter((line) => !isForwarding(line))
      const caller = lines.find((line) => !isBuiltin(line) && !FORWARDING.test(line))
      if (caller === undefined || isNode(caller) || isOwn(caller) || isHarmless(lines)) return
      const error = nondeterminismError(`${name} was called`, userLine(lines) ?? '', instead)
      report(error)
      throw error
    } finally {
      checking = false
    }
  }
  for (const { name, object, keys, instead } of refusedCalls()) {
    for (const key of keys) {
      const fullName = name === '' ? key : `${name}.${key}`
      replacements.replace(object, key, (current) =>
        typeof current === 'function'
          ? checked(current, (trap) => check(fullName, instead, trap))
          : current,
      )
    }
  }
}

/** Wraps `original` so that `check` runs before each call, with or without `new`. */
function checked(original: object, check: (trap: Below) => void): unknown {
  const handler: ProxyHandler<new (...args: unknown[]) => object> = {
    apply: (target, self, args) => {
      check(handler.apply as Below)
      return Reflect.apply(target as unknown as () => unknown, self, args)
    },
    construct: (target, args, newTarget) => {
      check(handler.construct as Below)
      return Reflect.construct(target, args, newTarget)
    },
  }
  return new Proxy(original as new (...args: unknown[]) => object, handler)
}
