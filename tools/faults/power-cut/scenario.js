/**
 * Replicas on real disks: processes are killed, stopped, and lose their power; members are replaced,
 * and one after another is restarted, while commands go on.
 */
import { rename, rm } from 'node:fs/promises'
import { freePort } from '../../harness/ports.js'
import { basename, join } from 'node:path'
import { seededRandom } from '../../../dist/base/seeded-random.js'
import { setTimeout as sleep } from 'node:timers/promises'
import { withDirectory } from '../../harness/temp-folder.js'
import { withHarness } from '../common/run-harness.js'
import { endpointAt, secretOfRun } from '../common/transport.js'
import { copyFolders } from './copy-folders.js'

/** Between two faults, and how long a process is dead or stopped. */
const GAP_MS_MAX = 1_500
const OUTAGE_MS_MAX = 1_500
/** The group has to answer within this time once all processes run. */
const RECOVERY_MS = 15_000

export const about = 'replicas are killed, stopped, replaced and restarted, and lose their power'

export const options = {
  seconds: { default: 30, about: 'how long there are faults' },
  replicas: { default: 3, about: 'how many replicas the group has' },
  inFlight: { default: 16, about: 'commands that each replica has in flight' },
  seed: { default: 1, about: 'seed of the faults' },
}

export const variants = [{}]

export async function run(settings) {
  return withDirectory((directory) =>
    withHarness(2 * settings.seconds + 60, (harness) => runRaft(harness, directory, settings)),
  )
}

async function runRaft(harness, directory, { seconds, replicas: size, inFlight, seed }) {
  const random = seededRandom(seed)
  // One process more than the group has members: it takes the place of one of them.
  let spare = size + 1
  let members = Array.from({ length: size }, (_, index) => index + 1)
  const peers = []
  for (const pid of [...members, spare]) {
    peers.push({ pid, endpoint: endpointAt(await freePort()) })
  }
  const clusterSecret = secretOfRun()
  const children = new Map()
  /** The texts whose proposer has received a result, and when the latest one came. */
  let acknowledged = new Set()
  let lastMs = performance.now()
  let starts = 0
  /** The latest fault. */
  let kind
  const folderOf = (pid) => join(directory, `replica-${pid}`)

  const startReplica = async (pid) => {
    const config = { cluster: 'faults', peers }
    const start = `${pid}.${++starts}`
    const group = [...new Set([...members, pid])]
    const common = { config, pid, clusterSecret, folder: folderOf(pid), start, inFlight }
    const child = await harness.start(`replica ${pid}`, 'power-cut/node.js', {
      ...common,
      members: group,
    })
    children.set(pid, child)
    child.follow('acknowledged', (text) => {
      acknowledged.add(text)
      const nowMs = performance.now()
      if (kind !== undefined) gapMs[kind] = Math.max(gapMs[kind], Math.round(nowMs - lastMs))
      lastMs = nowMs
    })
    child.send('run')
  }
  const startAll = () => Promise.all(members.map(startReplica))
  const otherThan = (pid) => children.get(members.find((one) => one !== pid))
  const killAll = () => Promise.all([...children.values()].map((child) => child.kill()))
  const pause = (ms) => sleep(random() * ms)

  /** Everything that had a result before the copy begins is on a majority of the copies. */
  const cutPower = async () => {
    const before = new Set(acknowledged)
    const copy = join(directory, 'copy')
    await copyFolders(members.map(folderOf), copy)
    await killAll()
    for (const pid of members) {
      await rm(folderOf(pid), { recursive: true })
      await rename(join(copy, basename(folderOf(pid))), folderOf(pid))
    }
    await rm(copy, { recursive: true })
    acknowledged = before
    await startAll()
  }

  const faults = {
    killed: async (pid) => {
      await children.get(pid).kill()
      await pause(OUTAGE_MS_MAX)
      await startReplica(pid)
    },
    'all killed': async () => {
      await killAll()
      await startAll()
    },
    stopped: async (pid) => {
      children.get(pid).stop()
      await pause(OUTAGE_MS_MAX)
      children.get(pid).resume()
    },
    'power cut': cutPower,
    'leadership handed over': async (pid) => {
      const { role } = await children.get(pid).ask('status')
      if (role !== 'leader') await children.get(pid).ask('transfer', { to: pid })
      else await children.get(pid).ask('transfer')
    },
    'disk replaced': async (pid) => {
      await children.get(pid).kill()
      await rm(folderOf(pid), { recursive: true })
      await startReplica(pid)
      await otherThan(pid).ask('change', { change: { replace: [pid] } })
    },
    'member replaced': async (pid) => {
      const added = spare
      await startReplica(added)
      const add = peers.filter((peer) => peer.pid === added)
      await otherThan(pid).ask('change', { change: { add, remove: [pid] } })
      members = [...members.filter((one) => one !== pid), added]
      spare = pid
      await children.get(pid).kill()
      children.delete(pid)
      await rm(folderOf(pid), { recursive: true })
    },
    'restarted in turn': async () => {
      for (const pid of members) {
        await children.get(pid).ask('stop')
        await children.get(pid).close()
        await startReplica(pid)
        await children.get(pid).ask('ready')
      }
    },
  }
  const zeros = () => Object.fromEntries(Object.keys(faults).map((one) => [one, 0]))
  const times = zeros()
  /** The longest time without a result after each kind of fault. */
  const gapMs = zeros()

  await startAll()
  const untilMs = performance.now() + seconds * 1_000
  const kinds = Object.keys(faults)
  // Each kind at least once.
  for (let count = 0; count < kinds.length || performance.now() < untilMs; count++) {
    await pause(GAP_MS_MAX)
    kind = kinds[count % kinds.length]
    await faults[kind](members[Math.floor(random() * size)])
    times[kind]++
  }
  await Promise.all([...children.values()].map((child) => child.ask('stop')))
  const answers = Promise.all([...children.values()].map((child) => child.ask('read')))
  const late = sleep(RECOVERY_MS, undefined, { ref: false })
  const states = await Promise.race([answers, late])
  if (states === undefined) {
    return {
      ok: false,
      problems: [`no answer within ${RECOVERY_MS} ms: ${await harness.describe()}`],
    }
  }
  const [state] = states
  const lost = [...acknowledged].filter((text) => !state.has(text))
  const duplicated = [...state].filter(([, times]) => times > 1).map(([text]) => text)
  await Promise.all([...children.values()].map((child) => child.close()))
  const problems = [
    ...lost.slice(0, 5).map((text) => `${text} had a result, and is lost`),
    ...duplicated.slice(0, 5).map((text) => `${text} was applied twice`),
  ]
  return {
    ok: problems.length === 0 && acknowledged.size > 0,
    acknowledged: acknowledged.size,
    lost: lost.length,
    duplicated: duplicated.length,
    faults: times,
    gapMs,
    problems,
  }
}
