/** Refuses I/O before it starts, because a write to a socket or a file cannot be taken back. */
import asyncHooks from 'node:async_hooks'
import type { ClusterError } from '../../../model/cluster-error.ts'
import { isOwn, stackLines, userLine } from '../time/call-site.ts'
import { nondeterminismError } from '../time/nondeterminism.ts'
import type { Replacements } from '../time/replacements.ts'

/** The resources that wait for the machine. The console creates those that are left out. */
const OF_THE_MACHINE = new Set(Object.keys(asyncHooks.asyncWrapProviders ?? {}))
for (const type of ['SIGNALWRAP', 'TTYWRAP', 'PIPEWRAP']) OF_THE_MACHINE.delete(type)

/** Synchronous functions of `crypto` and `zlib` create these too, and give the same result each time. */
const COMPUTATION = /^(?!RANDOM|KEY).*REQUEST$|^ZLIB$/
const SYNCHRONOUS = /(Sync|OneShot|diffieHellman)\b.*node:(internal\/crypto|zlib)/

/** Returns whether the resource that is being created waits for the machine, or reads it. */
export function isIo(type: string): boolean {
  if (!OF_THE_MACHINE.has(type)) return false
  return !COMPUTATION.test(type) || !stackLines().some((line) => SYNCHRONOUS.test(line))
}

/** Returns the error for real I/O, with the line of the application that has started it. */
export function ioError(what: string): ClusterError {
  const where = userLine(stackLines().filter((line) => !isOwn(line)))
  return where === undefined
    ? nondeterminismError(what, 'by import() or by Node.js', 'import every module before the run')
    : nondeterminismError(what, where, 'do it before the run, or replace it with a fake')
}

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
  const { Gzip } = process.getBuiltinModule('node:zlib') as unknown as { Gzip: () => void }
  const zlibStream = Object.getPrototypeOf(Object.getPrototypeOf(Gzip.prototype)) as object
  const refused: readonly (readonly [string, object, readonly string[]])[] = [
    ['socket', Socket.prototype, ['connect', 'write', 'end']],
    ['server', Server.prototype, ['listen']],
    ['dgram', process.getBuiltinModule('node:dgram').Socket.prototype, ['bind', 'send']],
    ['zlib', zlibStream, ['write', 'end']],
    ['crypto', process.getBuiltinModule('node:crypto'), ['sign', 'verify', 'diffieHellman']],
    ['fs.promises', promises, Object.keys(promises)],
  ]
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
