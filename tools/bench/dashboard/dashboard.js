/**
 * What the dashboard costs. Pairs of processes take turns to send small messages over TCP. The
 * control is a second plain pair: its distance from 1 is the noise. The watched pair has the real
 * command attached, with payloads and the lanes of both nodes being read, but no browser.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../harness/ports.js'
import { median } from '../runner/contest.js'
import { WorkerPool } from '../runner/worker-pool.js'

const MODES = ['plain', 'control', 'unwatched', 'watched']
const MAIN = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))

/** @typedef {{ perSecond: number, cpuNs: number }} Sample CPU time is per message, of both nodes. */
/** @typedef {{ marbles: number, modes: (Sample & { mode: string, ratio: number })[] }} Result */

export const about = 'throughput of nodes that have opted in to the dashboard, and of watched ones'
export const options = {
  runs: { default: 15, about: 'turns of each pair' },
  ms: { default: 1_000, about: 'milliseconds per turn' },
}

/** @param {{ runs: number, ms: number }} settings @param {(line: string) => void} log */
export async function run({ runs, ms }, log) {
  const folder = mkdtempSync(join(tmpdir(), 'rx-cluster-bench-'))
  const pool = new WorkerPool()
  let command
  let marbles = 0
  try {
    const pairs = []
    for (const mode of MODES) pairs.push(await startPair(pool, join(folder, mode), mode))
    const args = [MAIN, 'dashboard', join(folder, 'watched'), '--port', '0', '--json']
    command = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    const [output] = await once(command.stdout, 'data', { signal: AbortSignal.timeout(60_000) })
    const { url } = JSON.parse(String(output).split('\n')[0])
    for (const pid of [1, 2]) {
      const [response] = await once(get(`${url}events?node=${pid}`), 'response')
      response.on('data', (part) => (marbles += String(part).split('"msgId"').length - 1))
    }
    /** @type {Sample[][]} */
    const samples = MODES.map(() => [])
    for (const measure of pairs) await measure(2_000)
    for (let turn = 0; turn < runs; turn++) {
      for (const offset of MODES.keys()) {
        const index = (turn + offset) % MODES.length
        samples[index].push(await pairs[index](ms))
      }
      log(`turn ${turn + 1} of ${runs}`)
    }
    if (marbles === 0) throw new Error('the watched nodes sent no samples')
    const modes = samples.map((all, index) => ({
      mode: MODES[index],
      perSecond: Math.round(median(all.map(({ perSecond }) => perSecond))),
      cpuNs: Math.round(median(all.map(({ cpuNs }) => cpuNs))),
      ratio: median(all.map(({ perSecond }, turn) => perSecond / samples[0][turn].perSecond)),
    }))
    return { name: 'dashboard', runs, ms, marbles, modes }
  } finally {
    command?.kill('SIGKILL')
    pool.terminate()
    rmSync(folder, { recursive: true, force: true })
  }
}

/** @param {Result} result */
export function lines({ modes }) {
  const rows = modes.map(({ mode, perSecond, ratio, cpuNs }) => [
    mode,
    perSecond.toLocaleString('en'),
    ratio.toFixed(3),
    cpuNs,
  ])
  return [['', 'messages/s', '× plain', 'CPU ns each'], ...rows].map((row) =>
    row.map((cell) => String(cell).padStart(13)).join(''),
  )
}

/**
 * @param {WorkerPool} pool
 * @param {string} config the file to write
 * @param {string} mode
 * @returns {Promise<(ms: number) => Promise<Sample>>}
 */
async function startPair(pool, config, mode) {
  const peers = (await freePorts(3)).map((port, index) => ({
    pid: index + 1,
    endpoint: `tcp://127.0.0.1:${port}`,
    occasional: index === 2,
  }))
  writeFileSync(config, JSON.stringify({ peers }))
  const nodes = [1, 2].map(() => pool.start(new URL('node-worker.js', import.meta.url)))
  const optsIn = mode.endsWith('watched')
  await Promise.all(
    nodes.map((node, index) => node.call('open', { config, pid: index + 1, optsIn })),
  )
  const cpuMicros = async () =>
    (await nodes[0].call('cpuMicros')) + (await nodes[1].call('cpuMicros'))
  return async (ms) => {
    const before = await cpuMicros()
    const { count, seconds } = await nodes[0].call('send', ms)
    return { perSecond: count / seconds, cpuNs: (1_000 * ((await cpuMicros()) - before)) / count }
  }
}
