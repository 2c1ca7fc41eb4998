/** Gives the file system of Linux or macOS the rules of Windows that durable data meets. */
import fs from 'node:fs'
import { vi } from 'vitest'

export const EXCLUSIVE = 0x1000_0000
const TEMPORARY = 0x40

export const failure = (code: string): Error => Object.assign(new Error(`${code}: refused`), { code })

type Done = (error: Error | null, descriptor?: number) => void

export function imposeWindowsRules(): void {
  const real = { ...fs, promisedOpen: fs.promises.open }
  const opened = new Map<number, { path: string; flags: number }>()
  const holders = (path: string) => [...opened.values()].filter((one) => one.path === path)
  const replace = (name: keyof typeof fs, call: (...args: never[]) => unknown) => vi.spyOn(fs, name as 'open').mockImplementation(call as never)

  replace('open', (path: string, given: number | 'r', ...rest: unknown[]) => {
    const done = rest.at(-1) as Done
    const flags = given === 'r' ? 0 : given
    if (holders(path).some((one) => (one.flags | flags) & EXCLUSIVE)) return void setImmediate(done, failure('EBUSY'))
    // On Linux, O_CREAT has the number of TEMPORARY. The library passes that for the names with a dot.
    const isTemporary = /\/\.[^/]*$/.test(path) && (flags & TEMPORARY) !== 0
    const unixFlags = isTemporary ? (flags & EXCLUSIVE ? fs.constants.O_CREAT : 0) : flags & ~EXCLUSIVE
    real.open(path, unixFlags, (error, descriptor) => {
      if (error === null) opened.set(descriptor, { path, flags: (flags & EXCLUSIVE) | (isTemporary ? TEMPORARY : 0) })
      done(error, descriptor)
    })
  })
  const close = (descriptor: number) => {
    const { path = '', flags = 0 } = opened.get(descriptor) ?? {}
    opened.delete(descriptor)
    real.closeSync(descriptor)
    if (flags & TEMPORARY) real.unlinkSync(path)
  }
  replace('closeSync', close)
  replace('close', (descriptor: number, done: Done) => (close(descriptor), setImmediate(done, null)))
  replace('rename', (from: string, to: string, done: Done) => {
    if (holders(from).some(({ flags }) => flags & EXCLUSIVE)) setImmediate(done, failure('EBUSY'))
    else if (holders(to).length > 0) setImmediate(done, failure('EPERM'))
    else real.rename(from, to, done)
  })
  replace('unlink', (path: string, done: Done) => {
    if (holders(path).some(({ flags }) => flags & EXCLUSIVE)) setImmediate(done, failure('EBUSY'))
    else real.unlink(path, done)
  })
  // Only Windows opens a folder for writing.
  replace('openSync', (path: string, flags: string, mode?: number) => real.openSync(path, flags === 'r+' ? 'r' : flags, mode))
  vi.spyOn(fs.promises, 'open').mockImplementation((path, flags, mode) => real.promisedOpen(path, flags === 'r+' ? 'r' : flags, mode))
}
