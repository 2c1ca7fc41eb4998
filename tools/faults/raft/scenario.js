/**
 * A store of five replicas on real disks, with a TCP proxy between each two. Processes are killed and
 * stopped, the network is cut, disks fail, members change; four clients judge what they see.
 */
import { freePort } from '../../harness/ports.js'
import { join } from 'node:path'
import { judge } from './judge.js'
import { open, readdir, rm, truncate } from 'node:fs/promises'
import { inspectReplica } from '../../../dist/raft.js'
import { oneOf } from '../common/one-of.js'
import { seededRandom } from '../../../dist/base/seeded-random.js'
import { setTimeout as sleep } from 'node:timers/promises'
import { withDirectory } from '../../harness/temp-folder.js'
import { withHarness } from '../common/run-harness.js'
import { endpointAt, secretOfRun } from '../common/transport.js'

const REPLICAS = [1, 2, 3, 4, 5]
const CLIENTS = [6, 7, 8, 9]
const GAP_MS_MAX = 1_000
const FAULT_MS_MAX = 2_000
/** After the last fault, every client gets an answer within this time. */
const RECOVERY_MS_MAX = 3_000
/** What a process may have more of at the end than after its start. */
const DESCRIPTORS_MAX = 20
/** The longest step, a restart of all replicas in turn, takes about 15 s on a quiet machine. */
const STEP_SECONDS_MAX = 120

/** The faults that show a mistake. */
const CONTROL_FAULTS = { sync: ['all killed'], round: ['halves', 'leader alone', 'one way'] }

export const about = 'a store under every kind of fault, as four clients see it'

export const options = {
  minutes: { default: 1, min: 0, about: 'how long there are faults' },
  seconds: { default: 0, min: 0, about: 'the same, added to the minutes' },
  seed: { default: 1, about: 'seed of the faults' },
  control: {
    default: 'none',
    choices: ['none', 'sync', 'round'],
    about: 'a mistake that must be found: answers before the sync, or reads without a round',
  },
}

export const variants = [{}]

export async function run(settings) {
  const seconds = settings.minutes * 60 + settings.seconds
  const running = withDirectory((directory) =>
    withHarness(STEP_SECONDS_MAX, async (harness) => {
      const cluster = await startCluster(harness, directory, settings)
      harness.advance('the start')
      return inject(cluster, { ...settings, seconds }, harness.advance)
    }),
  )
  if (settings.control !== 'sync') return running
  // Replicas that have lost what they had acknowledged may never agree again.
  return running.catch((error) => ({ ok: true, found: error.message.split('\n')[0] }))
}

/** Starts the replicas and the clients. */
async function startCluster(harness, directory, { seed, control }) {
  const clusterSecret = secretOfRun()
  const ports = new Map()
  for (const pid of [...REPLICAS, ...CLIENTS]) ports.set(pid, await freePort())
  /** The lines from a replica to another one: `1>2`. */
  const lines = new Map()
  for (const from of REPLICAS) {
    for (const to of REPLICAS) {
      if (from !== to) lines.set(`${from}>${to}`, await harness.proxy(ports.get(to)))
    }
  }
  const configOf = (own) => ({
    cluster: 'faults',
    peers: [...ports].map(([pid, port]) => {
      return { pid, endpoint: endpointAt(lines.get(`${own}>${pid}`)?.port ?? port) }
    }),
  })
  const replicas = new Map()
  const folderOf = (pid) => join(directory, `${pid}`)
  const start = async (pid) => {
    const config = configOf(pid)
    const settings = { config, pid, clusterSecret, folder: folderOf(pid), control }
    const all = { ...settings, members: REPLICAS }
    replicas.set(pid, await harness.start(`replica ${pid}`, 'raft/replica.js', all))
  }
  await Promise.all(REPLICAS.map(start))
  const clients = await Promise.all(
    CLIENTS.map((pid) => {
      const settings = { config: configOf(pid), pid, clusterSecret, members: REPLICAS }
      const all = { ...settings, seed: seed * 10 + pid, control }
      return harness.start(`client ${pid}`, 'raft/client.js', all)
    }),
  )
  const peerOf = (pid) => ({ pid, endpoint: endpointAt(ports.get(pid)) })
  return { replicas, clients, lines, start, folderOf, peerOf }
}

async function inject(cluster, { seconds, seed, control }, advance) {
  const { replicas, clients } = cluster
  const random = seededRandom(seed)
  const faults = faultsOf(cluster, random)
  const usageOf = () =>
    Promise.all([...replicas].map(async ([pid, child]) => ({ pid, ...(await child.ask('usage')) })))
  await replicas.get(1).ask('ready')
  await Promise.all(clients.map((client) => client.ask('run')))
  // A channel connects at its first envelope. A leader exchanges some with every other process.
  for (const pid of REPLICAS) {
    await replicas.get(pid).ask('transfer', { to: pid })
    // The first answer names the leader, and the second write goes there.
    for (let write = 0; write < 2; write++)
      await Promise.all(clients.map((one) => one.ask('recover')))
    advance(`the lead of replica ${pid}`)
  }
  const before = await usageOf()
  const times = Object.fromEntries(Object.keys(faults).map((kind) => [kind, 0]))
  const untilMs = performance.now() + seconds * 1_000
  // Each kind as often as the others, in another order each time.
  let left = []
  while (performance.now() < untilMs) {
    await sleep(random() * GAP_MS_MAX)
    if (left.length === 0) {
      left = (CONTROL_FAULTS[control] ?? Object.keys(faults)).toSorted(() => random() - 0.5)
    }
    const kind = left.pop()
    const startMs = performance.now()
    await faults[kind]()
    times[kind]++
    advance(kind)
    console.error(`  ${kind}, ${Math.round(performance.now() - startMs)} ms`)
  }
  const recoverMs = Math.round(
    Math.max(...(await Promise.all(clients.map((one) => one.ask('recover'))))),
  )
  advance('the recovery')
  await Promise.all(clients.map((client) => client.ask('stop')))
  const results = await Promise.all(clients.map((client) => client.ask('result')))
  advance('the results')
  const after = await usageOf()
  await Promise.all([...clients, ...replicas.values()].map((child) => child.close()))
  const { problems, ...totals } = judge(results)
  if (recoverMs > RECOVERY_MS_MAX)
    problems.push(`the first write after the faults took ${recoverMs} ms`)
  const more = Math.max(...after.map(({ descriptors }, at) => descriptors - before[at].descriptors))
  if (more > DESCRIPTORS_MAX) problems.push(`a replica has ${more} descriptors more than at first`)
  return {
    ok: control === 'none' ? problems.length === 0 : problems.length > 0,
    minutes: Math.round(seconds / 0.6) / 100,
    ...totals,
    ...{ recoverMs, memoryMb: Math.max(...after.map(({ memoryMb }) => memoryMb)), faults: times },
    problems: control === 'none' ? problems : [],
  }
}

/** @returns by kind: injects the fault, and ends it */
function faultsOf({ replicas, lines, start, folderOf, peerOf }, random) {
  const any = () => oneOf(random, REPLICAS)
  const duration = () => (0.25 + 0.75 * random()) * FAULT_MS_MAX
  const shuffled = () => REPLICAS.toSorted(() => random() - 0.5)
  const others = (pid) => REPLICAS.filter((one) => one !== pid)
  const leader = async () => {
    const { leader: found } = await replicas.get(1).ask('status')
    return found ?? any()
  }
  const killed = async (pid, whileDead = () => sleep(duration())) => {
    await replicas.get(pid).kill()
    await whileDead()
    await start(pid)
  }
  const stopped = async (pid) => {
    replicas.get(pid).stop()
    await sleep(duration())
    replicas.get(pid).resume()
  }
  /** No byte arrives on these lines; none is lost. */
  const cut = (pairs) => {
    const ms = duration()
    return Promise.all(pairs.map(([from, to]) => lines.get(`${from}>${to}`).stall(ms)))
  }
  const between = (some, rest) =>
    some.flatMap((a) =>
      rest.flatMap((b) => [
        [a, b],
        [b, a],
      ]),
    )
  const replaceDisk = async (pid) => {
    const asked = replicas.get(others(pid)[0])
    // One that does not catch up in time is no member any more.
    await asked
      .ask('change', { change: { replace: [pid] } })
      .catch(() => asked.ask('change', { change: { add: [peerOf(pid)] } }))
  }
  const changeLog = async (pid, change) => {
    const names = (await readdir(folderOf(pid))).filter((name) => name.startsWith('log-'))
    await change(join(folderOf(pid), names.toSorted().at(-1)))
  }
  const onDisk = async (state) => {
    const disk = replicas.get(any())
    // A replica that is still opening its folder refuses a full disk, and its process ends.
    await disk.ask('ready')
    await disk.ask('disk', { state })
    await sleep(duration())
    await disk.ask('disk', { state: 'run' })
  }
  return {
    killed: () => killed(any()),
    'leader killed': async () => killed(await leader()),
    'all killed': async () => {
      await Promise.all([...replicas.values()].map((child) => child.kill()))
      await Promise.all(REPLICAS.map(start))
    },
    stopped: () => stopped(any()),
    'leader stopped': async () => stopped(await leader()),
    halves: () => {
      const all = shuffled()
      return cut(between(all.slice(0, 2), all.slice(2)))
    },
    'leader alone': async () => {
      const pid = await leader()
      return cut(between([pid], others(pid)))
    },
    'one way': () => {
      const pid = any()
      return cut(others(pid).map((other) => [pid, other]))
    },
    bridge: () => {
      const [a, b, , c, d] = shuffled()
      return cut(between([a, b], [c, d]))
    },
    resets: async () => {
      for (const line of lines.values()) line.reset()
    },
    'slow lines': async () => {
      const pid = any()
      const ms = duration()
      await Promise.all(others(pid).map((other) => lines.get(`${pid}>${other}`).slow(ms, 20_000)))
    },
    'handed over': async () => {
      await replicas.get(any()).ask('transfer', { to: any() })
    },
    'member removed and added': async () => {
      const pid = any()
      const [asked] = others(pid)
      await replicas.get(asked).ask('change', { change: { remove: [pid] } })
      await replicas.get(pid).kill()
      await rm(folderOf(pid), { recursive: true })
      await start(pid)
      await replicas.get(asked).ask('change', { change: { add: [peerOf(pid)] } })
    },
    'disk lost': async () => {
      const pid = any()
      await killed(pid, () => rm(folderOf(pid), { recursive: true }))
      await replaceDisk(pid)
    },
    'log damaged': async () => {
      const pid = any()
      await killed(pid, () => changeLog(pid, (file) => flipByte(file, random)))
    },
    'log shortened': async () => {
      const pid = any()
      await killed(pid, async () => {
        await changeLog(pid, (file) => truncate(file, 2_000))
        // A replica starts on a cut log only if it knows what it has lost.
        const { problems } = await inspectReplica(folderOf(pid))
        if (/is cut short/.test(problems.join())) await rm(folderOf(pid), { recursive: true })
      })
      await replaceDisk(pid)
    },
    'disk full': () => onDisk('full'),
    'disk stalled': () => onDisk('stall'),
    'restarted in turn': async () => {
      for (const pid of REPLICAS) {
        await replicas.get(pid).close()
        await start(pid)
        await replicas.get(pid).ask('ready')
      }
    },
  }
}

/** Changes a byte in front of the last records: those behind it prove that it was durable. */
async function flipByte(file, random) {
  const handle = await open(file, 'r+')
  try {
    const bytes = await handle.readFile()
    const end = bytes.findLastIndex((byte) => byte !== 0)
    const at = Math.floor(random() * Math.max(0, end - 10_000))
    bytes[at] ^= 1
    await handle.write(bytes, at, 1, at)
  } finally {
    await handle.close()
  }
}
