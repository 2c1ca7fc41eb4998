/** The time and memory of `store backup`, `restore` and `recover`, beside etcd's snapshots. */
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { SERVERS } from './store-servers.js'
import { WorkerPool } from '../runner/worker-pool.js'
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { join } from 'node:path'
import { once } from 'node:events'
import { openEtcd } from './etcd-client.js'
import { promisify } from 'node:util'
import { tmpdir } from 'node:os'

export const about = 'backup under writes, restore and recovery of a store with three replicas'
export const onlyByName = true
export const options = {
  keys: { default: 1_000_000, about: 'keys in the store' },
  bytes: { default: 100, about: 'size of a value' },
  etcd: { default: false, about: 'also measure etcd; needs etcd and etcdctl' },
}

const MAIN = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))
const WRITERS = 8

/**
 * @typedef {{ keys: number, bytes: number, etcd: boolean }} Settings
 * @typedef {{ name: string, seconds: number, peakMB: number | null, note: string }} Row
 */

/**
 * @param {Settings} settings
 * @param {(line: string) => void} log
 */
export async function run(settings, log) {
  const folder = mkdtempSync(join(tmpdir(), 'rx-cluster-backup-'))
  const pool = new WorkerPool({ stallTimeoutMs: 600_000 })
  /** @type {Row[]} */
  const rows = []
  try {
    for (const contender of settings.etcd ? [ours, etcd] : [ours]) {
      log(`writing ${settings.keys} keys`)
      for await (const row of contender(folder, settings, pool)) {
        log(`${row.name}: ${row.seconds.toFixed(1)} s`)
        rows.push(row)
      }
    }
  } finally {
    pool.terminate()
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
  }
  return { name: 'backup', ...settings, rows }
}

/** @param {{ rows: Row[] }} result */
export function lines({ rows }) {
  return [
    `${''.padEnd(28)} seconds  peak MB`,
    ...rows.map(
      ({ name, seconds, peakMB, note }) =>
        `${name.padEnd(28)}${seconds.toFixed(1).padStart(8)}${`${peakMB ?? '?'}`.padStart(9)}  ${note}`,
    ),
  ]
}

/** @type {(folder: string, settings: Settings, pool: WorkerPool) => AsyncGenerator<Row>} */
async function* ours(folder, { keys, bytes }, pool) {
  const [config, file] = [join(folder, 'cluster.json'), join(folder, 'backup.jsonl')]
  /** @param {string} name */
  const found = async (name) => {
    const group = await SERVERS['rx-cluster'](join(folder, name), pool, {})
    writeFileSync(config, JSON.stringify({ cluster: 'bench-store', peers: group.peers }))
    return { ...group, writer: group.replicas.get(await group.leader()) }
  }
  let group = await found('source')
  /** @type {(...words: string[]) => Promise<Row>} */
  const underWrites = async (...words) => {
    await group.writer.call('startWriting', { keys, bytes, writers: WRITERS })
    const args = [MAIN, 'store', ...words, config, file, '--as', `${group.pid}`, '--group', 'bench']
    const row = await timed(`store ${words.join(' ')}`, process.execPath, args)
    const { writes, longestMs } = await group.writer.call('stopWriting')
    return {
      ...row,
      note: `${Math.round(writes / row.seconds)} writes/s, the slowest ${Math.round(longestMs)} ms`,
    }
  }
  await group.writer.call('fillInBatches', { keys, bytes })
  const saved = await underWrites('backup')
  yield { ...saved, note: `${saved.note}; ${sizeOf(file)}` }
  group.stop()
  await once(group.replicas.get(1).child, 'exit')
  const survivor = group.folderOf(1)
  yield timed('store recover', process.execPath, [
    MAIN,
    'store',
    'recover',
    survivor,
    '--to',
    join(folder, 'recovered'),
  ])
  group = await found('target')
  yield underWrites('restore', '--overwrite')
  const count = await group.writer.call('count')
  group.stop()
  if (count !== keys) throw new Error(`${count} of ${keys} keys were restored`)
}

/** @type {(folder: string, settings: Settings) => AsyncGenerator<Row>} */
async function* etcd(folder, { keys, bytes }) {
  const { urls, stop } = await SERVERS.etcd(folder, undefined, {})
  const client = await openEtcd(urls)
  const [file, value] = [join(folder, 'etcd.db'), 'x'.repeat(bytes)]
  /** @param {() => Promise<void>} work */
  const inParallel = (work) => Promise.all(Array.from({ length: WRITERS }, work))
  try {
    let next = 0
    await inParallel(async () => {
      while (next < keys) {
        const first = next
        next += 100
        await client.putAll(
          Array.from({ length: Math.min(100, keys - first) }, (_, at) => `f/${first + at}`),
          value,
        )
      }
    })
    const load = { writes: 0, isOn: true }
    const writing = inParallel(async () => {
      while (load.isOn) await client.put(`f/${load.writes++ % keys}`, value)
    })
    const saving = timed('etcdctl snapshot save', 'etcdctl', [
      `--endpoints=${urls[0]}`,
      'snapshot',
      'save',
      file,
    ])
    const [row] = await Promise.all([saving.finally(() => (load.isOn = false)), writing])
    yield { ...row, note: `${Math.round(load.writes / row.seconds)} writes/s; ${sizeOf(file)}` }
  } finally {
    client.close()
    stop()
  }
  const row = await timed('etcdctl snapshot restore', 'etcdctl', [
    'snapshot',
    'restore',
    file,
    `--data-dir=${join(folder, 'etcd-restored')}`,
  ])
  yield { ...row, note: 'offline, for one member' }
}

/** @param {string} file */
function sizeOf(file) {
  return `file of ${Math.round(statSync(file).size / 1e6)} MB`
}

/** @type {(name: string, program: string, args: string[]) => Promise<Row>} */
async function timed(name, program, args) {
  const startMs = performance.now()
  const running = promisify(execFile)(program, args)
  /** @type {number | null} */
  let peakMB = null
  const sampler = setInterval(() => {
    try {
      const match = /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${running.child.pid}/status`, 'utf8'))
      if (match !== null) peakMB = Math.round((Number(match[1]) * 1024) / 1e6)
    } catch {
      // The process has ended, or the system has no /proc.
    }
  }, 20)
  await running.finally(() => clearInterval(sampler))
  return { name, seconds: (performance.now() - startMs) / 1_000, peakMB, note: '' }
}
