/** A store in a process with a small heap. */
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { Program } from '../../../../tools/harness/program.js'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'

const PROGRAM = fileURLToPath(new URL('small-heap.js', import.meta.url))
const HEAP_BYTES = 96 * 1_048_576
const FLAG = '--max-old-space-size=96'

async function run(settings: object, flags = [FLAG]) {
  const env = { ...process.env, FOLDER: tempFolder(), BYTES: '1000', ...settings }
  const program = new Program([process.execPath, '--expose-gc', ...flags, PROGRAM], { env })
  const { code, out, err } = await program.ended
  expect(code, err).toBe(0)
  return JSON.parse(out)
}

it.each([
  [10, 90_000],
  [1_000, 16_000],
])('warns once of entries of %i bytes, and estimates their heap', async (BYTES, KEYS) => {
  const { warnings, ratio, grownBytes, isReady } = await run({ BYTES, KEYS })
  expect(warnings).toEqual([
    expect.stringMatching(/^store "g": .* heap of 96 MiB.*--max-old-space-size.*maxStoreBytes/),
  ])
  expect(isReady).toBe(true)
  expect((ratio * HEAP_BYTES) / grownBytes).toSatisfy((share) => share > 0.75 && share < 1.25)
})

it.each([
  ['short values', 1_000, 8_500],
  ['long values, which lie outside the heap', 3_000, 20_000],
])('is quiet at a tenth of the heap, with %s', async (_, BYTES, KEYS) => {
  const { warnings, ratio } = await run({ BYTES, KEYS })
  expect(warnings).toEqual([])
  expect(ratio).toBeGreaterThan(0.07)
})

it.each([
  ['NODE_OPTIONS', { NODE_OPTIONS: FLAG }],
  ['a worker', { WORKER_MB: 96 }],
])('warns while it loads a snapshot into the smaller heap of %s', async (_, settings) => {
  const FOLDER = tempFolder()
  const large = await run({ FOLDER, KEYS: 14_000 }, ['--max-old-space-size=1024'])
  expect(large.warnings).toEqual([])
  const { warnings } = await run({ FOLDER, KEYS: 0, ...settings }, [])
  expect(warnings).toEqual([expect.stringContaining('heap of 96 MiB')])
})

/** Returns the limit that the gauge assumes. An entry takes about 1,200 bytes. */
async function limitMib(settings: object, flags: string[]) {
  const { ratio } = await run({ KEYS: 100, ...settings }, flags)
  return (100 * 1_200) / ratio / 1_048_576
}

it('leaves out a large young generation', async () => {
  expect(await limitMib({}, [FLAG, '--max-semi-space-size=128'])).toBeCloseTo(96, -1)
})

it('ignores NODE_OPTIONS that are set after the start', async () => {
  expect(await limitMib({ LATE_OPTIONS: FLAG }, [])).toBe(await limitMib({}, []))
})
