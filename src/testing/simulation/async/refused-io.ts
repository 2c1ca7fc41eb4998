/** Refuses I/O before it starts, because a write to a socket or a file cannot be taken back. */
import asyncHooks from 'node:async_hooks'
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import { isOwn, stackLines, userLine } from '../time/call-site.ts'
import { nondeterminismError } from '../time/nondeterminism.ts'
import type { Replacements } from '../time/replacements.ts'
import { fsBinding } from './node-internals.ts'
import { packageOf } from './package-state.ts'

/** The resources that wait for the machine. Those of the console and of a `Blob` do not. */
const OF_THE_MACHINE = new Set(Object.keys(asyncHooks.asyncWrapProviders ?? {}))
for (const type of ['SIGNALWRAP', 'TTYWRAP', 'PIPEWRAP', 'BLOBREADER']) OF_THE_MACHINE.delete(type)

/** Synchronous functions of `crypto` and `zlib` create these too, and give the same result each time. */
const COMPUTATION = /^(?!RANDOM|KEY).*REQUEST$|^ZLIB$/
const SYNCHRONOUS =
  /(Sync|\bsyncBufferWrapper|OneShot|diffieHellman)\b.*node:(internal\/crypto|zlib)/

const IMPORT_BEFORE = 'import every module before the run'

/** Returns whether the resource that is being created waits for the machine, or reads it. */
export function isIo(type: string): boolean {
  if (!OF_THE_MACHINE.has(type)) return false
  return !COMPUTATION.test(type) || !stackLines().some((line) => SYNCHRONOUS.test(line))
}

/**
 * Keeps the request that a resource stands for from starting, or at least from calling back.
 *
 * Node.js sets the callback of most requests just before it starts them, so that is made to throw.
 */
export function stopRequest(resource: object, error: Error): void {
  const set = (): never => {
    throw error
  }
  for (const key of ['oncomplete', 'ondone'])
    Reflect.defineProperty(resource, key, { get: () => () => undefined, set, configurable: true })
  // The file jobs of Node.js 26 get their callback inside a promise, which catches that error.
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
 * Makes the calls throw that `async_hooks` would report too late, or not at all.
 *
 * @param isAllowed whether the caller is the console
 * @param report is called before the error is thrown, in case the application catches it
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
  // Vitest asks its main process for a module that is imported for the first time.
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
