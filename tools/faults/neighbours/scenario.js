/** The leader of a store writes and holds a lock, while the application on its nodes is under load. */
import { join } from 'node:path'
import { freePorts } from '../../harness/ports.js'
import { withHarness } from '../common/run-harness.js'
import { withDirectory } from '../../harness/temp-folder.js'
import { endpointAt } from '../common/transport.js'

const PIDS = [1, 2, 3]
const LOADS = ['none', 'followers-paused', 'leader-paused', 'flood', 'large-flood', 'saturated']
/** 100 Mbit/s. */
const LINK_BYTES_PER_SECOND = 12_500_000
const WRITES_PER_SECOND_MIN = 2
/** The messages that the leader's application sends to each follower. */
const FLOODS = {
  flood: { perSecond: 30_000, bytes: 16 },
  'large-flood': { perSecond: 30_000, bytes: 2_000 },
  saturated: { perSecond: 400, bytes: 64 * 1024 },
}

export const about = 'a store keeps its leader and its lock beside pauses and floods'

export const options = {
  load: { default: 'all', choices: ['all', ...LOADS], about: 'what the application does' },
  seconds: { default: 5, about: 'how long each load lasts' },
}

export const variants = [{}]

/**
 * @typedef {{ load: string, writes: number, medianMs: number, problems: string[] }} LoadResult
 * @param {{ load: string, seconds: number }} settings
 * @returns {Promise<{ ok: boolean, problems: string[], loads: LoadResult[] }>}
 */
export async function run({ load, seconds }) {
  const loads = []
  for (const one of load === 'all' ? LOADS : [load]) {
    const result = await withDirectory((directory) =>
      withHarness(60 + seconds, (harness) => runLoad(harness, directory, one, seconds)),
    )
    console.error(`  ${one.padEnd(16)} ${result.writes} writes, median ${result.medianMs} ms`)
    loads.push(result)
  }
  const problems = loads.flatMap((one) => one.problems.map((text) => `${one.load}: ${text}`))
  return { ok: problems.length === 0, problems, loads }
}

/**
 * @param {any} harness
 * @param {string} directory
 * @param {string} load
 * @param {number} seconds
 * @returns {Promise<LoadResult>}
 */
async function runLoad(harness, directory, load, seconds) {
  const ports = await freePorts(PIDS.length)
  const proxies =
    load === 'saturated' ? await Promise.all(ports.map((port) => harness.proxy(port))) : []
  const peers = PIDS.map((pid, index) => ({
    pid,
    endpoint: endpointAt(proxies[index]?.port ?? ports[index]),
    bind: endpointAt(ports[index]),
  }))
  const nodes = await Promise.all(
    PIDS.map((pid) => {
      const settings = { pid, peers, folder: join(directory, `${pid}`) }
      return harness.start(`node ${pid}`, 'neighbours/node.js', settings)
    }),
  )
  const leader = nodes[PIDS.indexOf(await nodes[0].ask('leader'))]
  await leader.ask('lock')
  for (const node of nodes) {
    if (load === (node === leader ? 'leader-paused' : 'followers-paused')) await node.ask('pause')
  }
  const slowed = proxies.map((proxy) => proxy.slow(seconds * 1_000, LINK_BYTES_PER_SECOND, true))
  const [report] = await Promise.all([
    leader.ask('write', { seconds, flood: FLOODS[load] }),
    ...slowed,
  ])
  const { writes, leaderKept, lockKept, libraryDead } = report
  const problems = [
    leaderKept ? '' : 'the leader stepped down',
    lockKept ? '' : 'the lock was lost',
    writes >= WRITES_PER_SECOND_MIN * seconds ? '' : `only ${writes} writes`,
    libraryDead === 0 ? '' : `${libraryDead} dead letters on the library's channels`,
  ]
  return { load, ...report, problems: problems.filter(Boolean) }
}
