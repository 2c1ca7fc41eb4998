/** Packages that keep random bytes or a time in their modules, here as small imitations. */
import { runInThisContext } from 'node:vm'
import { describe, expect, it, onTestFinished } from 'vitest'
import { simulateAsync } from '../../../../src/testing.ts'
import { packageOf, suspectPackages } from '../../../../src/testing/simulation/async/package-state.ts'
import { loadedTooEarly } from '../../../../src/testing/simulation/time/saved-references.ts'
import { inProcess } from './in-process.ts'
import { TEXT_POOL, packaged } from './programs/packaged.js'

/** Takes 8 bytes at a time from a pool, which it refills if its length is too small. */
const measured = (bytes: number) => `{
  const pool = Buffer.alloc(${bytes})
  let used = Infinity
  ;() => {
    if (used + 8 > pool.length) crypto.getRandomValues(pool), (used = 0)
    return pool.subarray(used, (used += 8)).join()
  }
}`
const counted = (bytes: number) => measured(bytes).replace('pool.length', `${bytes}`)

/** Returns the ids of two processes that take turns. */
const idsOf = (generate: () => string, seed = 1, count = 20) =>
  simulateAsync({ peers: 2, seed }, async (world) => Array.from({ length: count }, (_, at) => world.as(at < count - 3 ? 1 : 2, generate)))

it.each([
  ['uuid', measured(128)],
  ['nanoid', measured(256)],
  ['nanoid', TEXT_POOL],
])('%s gives the same ids for a seed, none twice, and real ones outside (%#)', async (name, code) => {
  const generate = packaged(name, code)
  const before = generate()
  const first = await idsOf(generate)
  const between = generate()
  const other = await idsOf(generate, 2)
  expect(await idsOf(generate)).toEqual(first)
  expect(new Set([before, ...first, between, ...other, generate()]).size).toBe(43)
})

it('the ids of a process do not depend on what another has left in a pool', async () => {
  const generate = packaged('uuid', measured(128))
  expect((await idsOf(generate, 1, 5)).slice(-3)).toEqual((await idsOf(generate, 1, 9)).slice(-3))
})

it('leaves Buffer as it is', async () => {
  const { toString } = Buffer.prototype
  const draw = packaged('nanoid', '() => [Math.random(), Math.random()]')
  expect(await inProcess(() => (draw(), Buffer.from('a').toString()))).toBe('a')
  expect(Buffer.prototype.toString).toBe(toString)
})

describe('another package with a pool', () => {
  const twice = async (name: string, bytes: number, seed = 1) => {
    const fill = packaged(name, `{ const pool = Buffer.alloc(${bytes}); () => void crypto.getRandomValues(pool) }`)
    await inProcess(fill)
    await simulateAsync({ peers: 1, seed }, async (world) => world.as(1, fill))
  }

  it('fails a run in which it draws the bytes that it has brought along', async () => {
    await expect(twice('ids', 128)).rejects.toThrow(/ids would repeat ids, because it keeps random bytes.*from an earlier run/)
    const generate = packaged('ids', counted(128))
    await simulateAsync({ peers: 1 }, async (world) => world.as(1, () => Array.from({ length: 40 }, generate)))
    await expect(inProcess(() => Array.from({ length: 60 }, generate))).rejects.toMatchObject({ code: 'NONDETERMINISTIC' })
  })

  it('keeps the length of a pool that it has filled outside', async () => {
    const pool = packaged('ids', '() => crypto.getRandomValues(new Uint8Array(128))')()
    expect(await inProcess(() => pool.length)).toBe(128)
  })

  it.each([['ids', 127, 1], ['ids', 128, 2], ['rx-cluster', 128, 1]])('passes as %s with %i bytes and seed %i', async (name, bytes, seed) => {
    await expect(twice(name, bytes, seed)).resolves.toBeUndefined()
  })
})

it("uuid's v7 takes the time of a run, although it has seen a later one", async () => {
  const v7 = runInThisContext('{ let last = 2 ** 50, resets = 0; () => { const now = Date.now(); if (now > last) last = +now, resets++; return [last, resets] } }', '/app/node_modules/uuid/dist/v7.js')
  const work = () => [typeof Date.now(), v7(), v7()]
  expect(await inProcess(work)).toEqual(['number', [Date.UTC(2020, 0, 1), 1], [Date.UTC(2020, 0, 1), 1]])
})

it('names the packages that have drawn, and those that loaded too early', async () => {
  const early = [...loadedTooEarly]
  onTestFinished(() => {
    loadedTooEarly.clear()
    for (const name of early) loadedTooEarly.add(name)
  })
  loadedTooEarly.clear()
  await inProcess(packaged('old', '() => Math.random()'))
  suspectPackages.clear()
  expect(suspectPackages.advice()).toEqual(['Import rx-cluster/testing before the packages that make ids or random numbers.'])
  for (const name of ['a', '@scope/b']) await inProcess(packaged(name, '() => Math.random()'))
  loadedTooEarly.add('lodash')
  expect(suspectPackages.advice()).toEqual([
    expect.stringMatching(/^lodash loaded before rx-cluster\/testing/),
    expect.stringMatching(/^These packages drew random numbers: a, @scope\/b\. If one keeps a pool/),
  ])
})

it('finds the innermost package of a path', () => {
  expect(['/a/node_modules/b/node_modules/c/d.js', String.raw`C:\node_modules\e\f.js`, '/a/b.js'].map(packageOf)).toEqual(['c', 'e', undefined])
})
