/** Calls that read the machine or print have the same results in every run. */
import fs from 'node:fs'
import os from 'node:os'
import hooks from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { inProcess } from './in-process.ts'

const MIB = 2 ** 20

it('describes an idle machine', async () => {
  const read = async () => {
    await sleep(1_500)
    return [os.uptime(), os.freemem(), os.cpus().length, os.networkInterfaces(), process.cpuUsage(), process.availableMemory(), process.constrainedMemory()]
  }
  expect(await inProcess(read)).toEqual([1.5, 1_024 * MIB, 1, {}, { user: 0, system: 0 }, 1_024 * MIB, 0])
})

it('has an event loop that is never late', async () => {
  const read = () => {
    const delays = hooks.monitorEventLoopDelay()
    new hooks.PerformanceObserver(() => {}).observe({ entryTypes: ['gc'] })
    return [delays.enable(), delays.disable(), delays.count, hooks.performance.eventLoopUtilization().utilization]
  }
  expect(await inProcess(read)).toEqual([true, true, 0, 0])
})

describe('the timeline of performance', () => {
  const marked = <T>(work: () => T) =>
    inProcess(async () => {
      performance.mark('a', { startTime: 1 })
      await sleep(10).then(() => performance.mark('a'))
      await sleep(20).then(() => performance.mark('b', { detail: 7 }))
      return sleep(40).then(work)
    })

  it.each<[unknown[], number, number]>([
    [[], 0, 70],
    [['a'], 10, 60],
    [['a', 'b'], 10, 20],
    [[{ end: 'b' }], 0, 30],
    [[{ start: 4, end: 'b' }], 4, 26],
    [[{ start: 'a', duration: 5 }], 10, 5],
    [[{ end: 'b', duration: 5 }], 25, 5],
  ])('measures %j from %i ms for %i ms', async (args, startTime, duration) => {
    expect(await marked(() => performance.measure('m', ...(args as [])))).toEqual({ name: 'm', entryType: 'measure', startTime, duration, detail: null })
  })

  it('does not take a measure for a mark', async () => {
    const work = () => (performance.measure('m'), Promise.resolve().then(() => performance.measure('n', 'm')).catch(String))
    expect(await marked(work)).toBe('SyntaxError: The "m" performance mark has not been set')
  })

  it('finds and clears entries by their name and type', async () => {
    const texts = (entries: readonly { entryType: string; startTime: number }[]) => entries.map(({ entryType, startTime }) => `${entryType} ${startTime}`).join()
    const work = () => {
      performance.measure('a', { start: 5 })
      const found = [performance.getEntriesByName('a'), performance.getEntriesByName('a', 'measure'), performance.getEntriesByType('mark')]
      performance.clearMarks('a')
      found.push(performance.getEntries())
      performance.clearMeasures()
      return [...found.map(texts), performance.getEntries()]
    }
    expect(await marked(work)).toEqual([
      'mark 1,mark 10,measure 5',
      'measure 5',
      'mark 1,mark 10,mark 30',
      'mark 30,measure 5',
      [{ name: 'b', entryType: 'mark', startTime: 30, duration: 0, detail: 7 }],
    ])
  })
})

describe('files', () => {
  it('may be stdout and stderr', async () => {
    const buffer = Buffer.from('abc')
    const work = async () => [fs.writeSync(1, ''), fs.writeSync(2, buffer, 3), fs.writeSync(2, buffer, 1, 0), await promisify(fs.write)(1, '')]
    expect(await inProcess(work)).toEqual([0, 0, 0, { bytesWritten: 0, buffer: '' }])
  })

  it('pass an error of printing to the callback', async () => {
    const work = () => new Promise((resolve) => fs.write(1, Buffer.alloc(0), 0, 5, resolve))
    expect(await inProcess(work)).toMatchObject({ code: 'ERR_OUT_OF_RANGE' })
  })

  it.each(['readFileSync', 'readdirSync'] as const)('are missing in /proc for %s, and refused elsewhere', async (key) => {
    const read = (path: string) => inProcess(() => Promise.resolve().then(() => (fs[key] as (path: string) => unknown)(path)).catch(({ code }) => code))
    expect(await read('/proc/self/fd')).toBe('ENOENT')
    await expect(read('/process')).rejects.toMatchObject({ code: 'NONDETERMINISTIC' })
  })
})

it('instantiates a compiled WebAssembly module', async () => {
  const wasm = Reflect.get(globalThis, 'WebAssembly')
  const work = async () => wasm.instantiate(await wasm.compile(Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0)))
  expect(await inProcess(work)).toBeInstanceOf(wasm.Instance)
})
