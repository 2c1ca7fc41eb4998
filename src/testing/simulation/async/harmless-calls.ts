/**
 * Allows calls that read system information or print, and makes their results the same in every
 * run.
 */
import { textProperty } from '../../../common/base/thrown-text.ts'
import type { Replacements } from '../time/replacements.ts'

type AnyFunction = (...args: unknown[]) => unknown

const MIB = 2 ** 20
/** The `os` functions whose results do not change while the real process runs. */
const OS_CONSTANTS = `arch availableParallelism endianness homedir machine platform release tmpdir
  totalmem type userInfo version`.split(/\s+/)

/** The original `os` functions, saved before a simulation makes them throw. */
const os = { ...process.getBuiltinModule('node:os') }
const { writeSync } = process.getBuiltinModule('node:fs')

/**
 * Installs the deterministic replacements. Call it after `refuseCalls`, which it overrides.
 * @param hostname returns the host name of the current simulated process
 */
export function allowHarmlessCalls(
  replacements: Replacements,
  hostname: () => string,
  uptimeMs: () => number,
): void {
  const give = (object: object, functions: Readonly<Record<string, unknown>>): void => {
    for (const [key, value] of Object.entries(functions))
      replacements.replace(object, key, () => value)
  }
  const times = { user: 0, nice: 0, sys: 0, idle: 0, irq: 0 }
  give(process.getBuiltinModule('node:os'), {
    ...Object.fromEntries(OS_CONSTANTS.map((key) => [key, Reflect.get(os, key)])),
    hostname,
    uptime: () => uptimeMs() / 1_000,
    freemem: () => 1_024 * MIB,
    loadavg: () => [0, 0, 0],
    cpus: () => [{ model: 'simulated', speed: 1_000, times: { ...times } }],
    networkInterfaces: () => ({}),
  })
  const rss = (): number => 128 * MIB
  const heap = { heapTotal: 64 * MIB, heapUsed: 32 * MIB, external: MIB, arrayBuffers: MIB }
  give(process, {
    memoryUsage: Object.assign(() => ({ rss: rss(), ...heap }), { rss }),
    cpuUsage: () => ({ user: 0, system: 0 }),
    availableMemory: () => 1_024 * MIB,
    constrainedMemory: () => 0,
  })
  useVirtualMarks(replacements)
  allowPrinting(replacements)
  compileAtOnce(replacements)
}

/**
 * Replaces `performance.mark`, `measure` and related functions with a per-run timeline in virtual
 * time. A `PerformanceObserver` receives no entries.
 */
function useVirtualMarks(replacements: Replacements): void {
  let entries: { name: string; entryType: string; startTime: number; duration: number }[] = []
  const add = (
    entryType: string,
    name: string,
    startTime: number,
    duration: number,
    detail: unknown = null,
  ): object =>
    entries[
      entries.push(Object.assign({ name, entryType, startTime, duration }, { detail })) - 1
    ] as object
  const timeOf = (mark: unknown): number | undefined => {
    if (typeof mark !== 'string') return mark as number | undefined
    const found = entries.findLast(({ name, entryType }) => entryType === 'mark' && name === mark)
    if (found !== undefined) return found.startTime
    throw new DOMException(`The "${mark}" performance mark has not been set`, 'SyntaxError')
  }
  const select = (type?: string, name?: string): typeof entries =>
    entries.filter(
      (one) => (type ?? one.entryType) === one.entryType && (name ?? one.name) === one.name,
    )
  const clear = (type: string) => (name?: string) => {
    const cleared = new Set(select(type, name))
    entries = entries.filter((one) => !cleared.has(one))
  }
  type Options = Readonly<
    Record<'start' | 'end' | 'detail', unknown> & Partial<Record<'startTime' | 'duration', number>>
  >
  const functions = {
    mark: (name: string, options?: Options) =>
      add('mark', name, options?.startTime ?? performance.now(), 0, options?.detail),
    measure(name: string, from?: string | Options, to?: string) {
      const { start, end, duration, detail } = (
        typeof from === 'object' ? from : { start: from, end: to }
      ) as Options
      const [startMs, endMs] = [timeOf(start), timeOf(end)]
      const lengthMs = duration ?? (endMs ?? performance.now()) - (startMs ?? 0)
      return add('measure', name, startMs ?? (endMs ?? lengthMs) - lengthMs, lengthMs, detail)
    },
    getEntries: () => select(),
    getEntriesByName: (name: string, type?: string) => select(type, name),
    getEntriesByType: (type: string) => select(type),
    clearMarks: clear('mark'),
    clearMeasures: clear('measure'),
    eventLoopUtilization: () => ({ idle: 0, active: 0, utilization: 0 }),
  }
  for (const [key, value] of Object.entries(functions))
    replacements.replace(performance, key, () => value)
  const hooks = process.getBuiltinModule('node:perf_hooks')
  const idle = (): object =>
    Object.assign(hooks.createHistogram(), { enable: () => true, disable: () => true })
  replacements.replace(hooks, 'monitorEventLoopDelay', () => idle)
  replacements.replace(hooks.PerformanceObserver.prototype, 'observe', () => () => undefined)
}

const isConsole = (descriptor: unknown): boolean => descriptor === 1 || descriptor === 2

/**
 * Allows `fs` writes to stdout and stderr, which loggers such as pino use. Makes synchronous reads
 * of `/proc`, which metrics libraries use, fail with `ENOENT`.
 */
function allowPrinting(replacements: Replacements): void {
  const fs = process.getBuiltinModule('node:fs')
  const divert = (key: string, applies: (first: unknown) => boolean, call: AnyFunction): void => {
    replacements.replace(fs, key, (current) => {
      // Keep this name: `isForwarding` uses it to skip this stack frame when looking for the
      // caller.
      const forwardedCall: AnyFunction = (...args) =>
        (applies(args[0]) ? call : (current as AnyFunction))(...args)
      return Object.defineProperties(forwardedCall, symbolsOf(current as object))
    })
  }
  divert('writeSync', isConsole, print)
  divert('write', isConsole, (...args) => {
    const done = args.pop() as AnyFunction
    // Call back in a tick, which runs even if the process crashes now. Otherwise the logger would
    // stay busy forever.
    try {
      process.nextTick(done, null, print(...args), args[1])
    } catch (error) {
      process.nextTick(done, error)
    }
  })
  const isProc = (path: unknown): boolean => typeof path === 'string' && path.startsWith('/proc/')
  for (const key of ['readFileSync', 'readdirSync']) {
    divert(key, isProc, (path) => {
      throw Object.assign(new Error(`ENOENT: no such file or directory, ${String(path)}`), {
        code: 'ENOENT',
      })
    })
  }
}

/**
 * Returns an object's symbol-keyed properties. `promisify` reads the names of a function's results
 * from one.
 */
function symbolsOf(object: object): PropertyDescriptorMap {
  const keys = Object.getOwnPropertySymbols(object)
  return Object.fromEntries(keys.map((key) => [key, { value: Reflect.get(object, key) }]))
}

/**
 * Writes all the data synchronously, because the run must not depend on how full a pipe is.
 * @returns the number of bytes written
 */
function print(...[descriptor, data, offset, length]: unknown[]): number {
  const all = typeof data === 'string' ? Buffer.from(data) : (data as Uint8Array)
  const from = typeof data !== 'string' && typeof offset === 'number' ? offset : 0
  const count = typeof length === 'number' ? length : all.byteLength - from
  for (let written = 0; written < count;) {
    try {
      written += writeSync(descriptor as number, all, from + written, count - written)
    } catch (error) {
      if (textProperty(error, 'code') !== 'EAGAIN') throw error
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
    }
  }
  return count
}

/**
 * Compiles WebAssembly synchronously. V8 would compile on another thread, and finish only after the
 * run.
 */
function compileAtOnce(replacements: Replacements): void {
  type Class = new (...args: unknown[]) => object
  const wasm = Reflect.get(globalThis, 'WebAssembly') as
    { Module: Class; Instance: Class } | undefined
  if (wasm === undefined) return
  replacements.replace(wasm, 'compile', () => async (bytes: unknown) => new wasm.Module(bytes))
  replacements.replace(wasm, 'instantiate', () => async (source: unknown, imports: unknown) => {
    if (source instanceof wasm.Module) return new wasm.Instance(source, imports)
    const module = new wasm.Module(source)
    return { module, instance: new wasm.Instance(module, imports) }
  })
}
