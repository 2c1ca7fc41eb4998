// @ts-check
/** Runs one path, one operation at a time: warm up, measure, age, age as long again, measure. */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { endAll } from '../../harness/program.js'
import { serve } from '../runner/worker-pool.js'
import { PATHS } from './paths.js'
import { removeMemoryFolders } from './rigs.js'

/** Operations that never wait for I/O would starve the timers. */
const TURN_EVERY = 256

let done = 0

/** @param {import('./rigs.js').Operation} operation @param {number} count @returns µs of CPU time for each */
async function repeat(operation, count) {
  const before = process.cpuUsage()
  for (let left = count; left > 0; left--) {
    await operation(done++)
    if (done % TURN_EVERY === 0) await nextTurn()
  }
  const { user, system } = process.cpuUsage(before)
  return (user + system) / count
}

/** The second collection frees what the finalizers of the first have released. */
async function liveBytes() {
  globalThis.gc?.()
  await sleep(50)
  globalThis.gc?.()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

/** @param {{ path: string, share: number }} settings */
async function measure({ path, share }) {
  const { measured, ageing, start } = /** @type {import('./paths.js').Path} */ (PATHS[path])
  const operation = await start()
  const run = (/** @type {number} */ count) => repeat(operation, Math.ceil(count * share))
  await run(measured)
  const freshMicros = await run(measured)
  const freshBytes = await liveBytes()
  await run(ageing)
  const fullBytes = await liveBytes()
  await run(ageing)
  const agedMicros = await run(measured)
  const growthBytes = (await liveBytes()) - fullBytes
  return { operations: done, freshMicros, agedMicros, heldBytes: fullBytes - freshBytes, growthBytes }
}

async function cleanUp() {
  await endAll()
  removeMemoryFolders()
}

serve({ measure, cleanUp }, () => done)
