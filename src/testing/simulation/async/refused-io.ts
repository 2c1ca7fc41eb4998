/** Refuses I/O before it starts, because a write to a socket or a file cannot be taken back. */
import asyncHooks from 'node:async_hooks'
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import { isOwn, stackLines, userLine } from '../time/call-site.ts'
import { nondeterminismError } from '../time/nondeterminism.ts'
import type { Replacements } from '../time/replacements.ts'
import { fsBinding } from './node-internals.ts'
import { packageOf } from './package-state.ts'

/**
 * The `async_hooks` resource types that may do real I/O, except those of the console and of `Blob`.
 */
const OF_THE_MACHINE = new Set(Object.keys(asyncHooks.asyncWrapProviders ?? {}))
for (const type of ['SIGNALWRAP', 'TTYWRAP', 'PIPEWRAP', 'BLOBREADER']) OF_THE_MACHINE.delete(type)

/**
 * The resource types that synchronous, deterministic functions of `crypto` and `zlib` also create.
 */
const COMPUTATION = /^(?!RANDOM|KEY).*REQUEST$|^ZLIB$/
const SYNCHRONOUS =
  /(Sync|\bsyncBufferWrapper|OneShot|diffieHellman)\b.*node:(internal\/crypto|zlib)/

const IMPORT_BEFORE = 'import every module before the run'

/**
 * Returns whether the `async_hooks` resource that is being created does real I/O or is
 * nondeterministic.
 */
export function isIo(type: string): boolean {
  if (!OF_THE_MACHINE.has(type)) return false
  return !COMPUTATION.test(type) || !stackLines().some((line) => SYNCHRONOUS.test(line))
}

/**
 * Prevents the I/O request of an `async_hooks` resource from starting, or at least from calling
 * back. Node.js assigns the callback of most requests just before it starts them, so this makes
 * that assignment throw.
 */
export function stopRequest(resource: object, error: Error): void {
  const set = (): never => {
    throw error
  }
  for (const key of ['oncomplete', 'ondone'])
    Reflect.defineProperty(resource, key, { get: () => () => undefined, set, configurable: true })
  // Make `run` throw too: Node.js 26 assigns a file job's callback inside a promise, which catches
  // the error.
  Reflect.defineProperty(resource, 'run', { value: set, configurable: true })
}

/** Returns the error for real I/O, with the line of the application that has started it. */
export function ioError(what: string): ClusterError {
  const where = applicationLine()
  if (where !== undefined && what.includes('RANDOMBYTES')) {
    const caller = `${packageOf(where) ?? 'the code'} has saved a real random source, and called it`
    return nondeterminismError(caller, where, 'import rx-cluster/testing before it')
  }
  return where === undefined
    ? nondeterminismError(what, 'by import() or by Node.js', IMPORT_BEFORE)
    : nondeterminismError(what, where, 'do it before the run, or replace it with a fake')
}

function applicationLine(): string | undefined {
  return userLine(stackLines().filter((line) => !isOwn(line)))
}

const FS_BINDING = fsBinding() ?? {}
const FS_CALLS = Object.keys(FS_BINDING).filter((key) => /^[a-z]/.test(key))
const USES_PROMISES: unknown = Reflect.get(FS_BINDING, 'kUsePromises')

/**
 * Makes I/O calls throw if `async_hooks` would report them too late, or not at all.
 * @param isAllowed returns whether the caller is outside the simulation, as the console is
 * @param report called before the error is thrown, in case the application catches it
 */
export function refuseIo(
  replacements: Replacements,
  isAllowed: () => boolean,
  report: (error: ClusterError) => void,
): void {
  const { Socket, Server } = process.getBuiltinModule('node:net')
  const { promises } = process.getBuiltinModule('node:fs')
  const dns = process.getBuiltinModule('node:dns')
  const queriesOf = (object: object): readonly string[] =>
    Object.keys(object).filter((key) => /^(lookup|resolve|reverse)/.test(key))
  const { Gzip } = process.getBuiltinModule('node:zlib') as unknown as { Gzip: () => void }
  const zlibStream = Object.getPrototypeOf(Object.getPrototypeOf(Gzip.prototype)) as object
  const refused: readonly (readonly [string, object, readonly string[]])[] = [
    ['socket', Socket.prototype, ['connect', 'write', 'end']],
    ['server', Server.prototype, ['listen']],
    ['dgram', process.getBuiltinModule('node:dgram').Socket.prototype, ['bind', 'send']],
    ['zlib', zlibStream, ['write', 'end']],
    ['crypto', process.getBuiltinModule('node:crypto'), ['sign', 'verify', 'diffieHellman']],
    ['fs.promises', promises, Object.keys(promises)],
    ['dns', dns, queriesOf(dns)],
    ['dns.promises', dns.promises, queriesOf(dns.promises)],
  ]
  // Refuse the RPC with which a Vitest worker fetches a module on its first import.
  replacements.replace(Reflect.get(globalThis, '__vitest_worker__') ?? {}, 'rpc', (rpc) => {
    const get = (target: object, key: string): unknown => {
      if (key !== 'fetch' || isAllowed()) return Reflect.get(target, key)
      const error = nondeterminismError('a module was loaded', 'by import()', IMPORT_BEFORE)
      report(error)
      throw error
    }
    return new Proxy(rpc as object, { get })
  })
  for (const key of FS_CALLS) {
    replacements.around(FS_BINDING, key, (original, args) => {
      if (args.at(-1) !== USES_PROMISES || isAllowed()) return original()
      const error = ioError('I/O (FSREQPROMISE) was started')
      report(error)
      throw error
    })
  }
  for (const [name, object, keys] of refused) {
    for (const key of keys) {
      replacements.around(object, key, (original, args) => {
        const isSynchronous = name === 'crypto' && typeof args.at(-1) !== 'function'
        if (isSynchronous || isAllowed()) return original()
        const error = ioError(`${name}.${key} was called`)
        report(error)
        throw error
      })
    }
  }
}
