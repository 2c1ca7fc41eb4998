/**
 * A counter on three nodes and their disks: commits per second, failover, and an idle group; then a
 * large state.
 */
import { goalLine, median } from '../runner/contest.js'
import { measureLog, measureSnapshots } from './raft-snapshots.js'
import { WorkerPool } from '../runner/worker-pool.js'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../harness/ports.js'
import { join } from 'node:path'
import { mkdtemp, rm } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { tmpdir } from 'node:os'

const WORKER = fileURLToPath(new URL('raft-worker.js', import.meta.url))
const PIDS = [1, 2, 3]
const IDLE_SECONDS = 10
/** A killed replica has caught up by then. */
const SETTLE_MS = 1_500

export const about = 'a counter on three nodes and their disks: commits, failover, an idle group'

/** It needs both cores for itself. */
export const onlyByName = true

export const options = {
  seconds: { default: 5, about: 'how long each number of proposers is measured' },
  kills: { default: 20, about: 'how often the leader is killed' },
  transfers: { default: 10, about: 'how often the leader hands over' },
  megabytes: { default: 1_024, min: 0, about: 'size of the large state; 0: none' },
}

const PROPOSERS = [1, 64, 1_000]
const figureOf = (proposers) => `commits/s, ${proposers} pending`

export const figures = Object.fromEntries(PROPOSERS.map((proposers) => [figureOf(proposers), 'higher']))

/** @type {(settings: any) => import('../runner/slices.js').Rig[]} */
export function rigs() {
  const loadOf = (leader, proposers) => async (ms) => {
    const { perSecond } = await leader.call('commits', { proposers, seconds: ms / 1_000, warmUpMs: ms / 2 })
    return { [figureOf(proposers)]: perSecond }
  }
  const open = (use) =>
    withGroup(async ({ workers }) => {
      const leader = workers.get(await workers.get(1).call('leader'))
      await use(Object.fromEntries(PROPOSERS.map((count) => [figureOf(count), loadOf(leader, count)])))
    })
  return [{ name: '', open }]
}

/** Runs `use` with three replicas, in a folder of their own. */
async function withGroup(use) {
  const folder = await mkdtemp(join(tmpdir(), 'rx-cluster-bench-'))
  const pool = new WorkerPool()
  try {
    const peers = await localPeers()
    const workers = new Map()
    const start = async (pid) => {
      const worker = pool.start(WORKER)
      workers.set(pid, worker)
      await worker.call('open', { pid, peers, folder: join(folder, `${pid}`) })
    }
    await Promise.all(PIDS.map(start))
    return await use({ folder, pool, workers, start })
  } finally {
    pool.terminate()
    await rm(folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

export function run({ seconds, kills, transfers, megabytes }, log) {
  return withGroup(async ({ folder, pool, workers, start }) => {
    const leaderOf = (pid) => workers.get(pid).call('leader')
    const leader = await leaderOf(1)
    await sleep(SETTLE_MS)
    const idle = await Promise.all(
      [...workers.values()].map((worker) => worker.call('idle', { seconds: IDLE_SECONDS })),
    )
    const commitsPerSecond = {}
    const p50Ms = {}
    const p99Ms = {}
    for (const proposers of PROPOSERS) {
      const run = await workers.get(leader).call('commits', { proposers, seconds })
      commitsPerSecond[proposers] = Math.round(run.perSecond)
      p50Ms[proposers] = round(run.p50)
      p99Ms[proposers] = round(run.p99)
      log(`${proposers} proposers: ${commitsPerSecond[proposers]} commits/s`)
    }
    const transferMs = await handOver(transfers, { workers, leaderOf, log })
    const failoverMs = await killLeaders(kills, { workers, start, leaderOf, log })
    for (const { child } of workers.values()) child.kill('SIGKILL')
    const startReplica = async (settings) => {
      const worker = pool.start(WORKER)
      await worker.call('open', settings)
      return worker
    }
    const free = (await localPeers()).slice(0, 2)
    const state = { start: startReplica, peers: free, folder, megabytes, log }
    const large =
      megabytes === 0 ? {} : { ...(await measureLog(state)), ...(await measureSnapshots(state)) }
    return {
      name: 'raft',
      commitsPerSecond,
      p50Ms,
      p99Ms,
      transferMs: { median: median(transferMs) ?? null, worst: Math.max(0, ...transferMs) },
      failoverMs: { median: median(failoverMs) ?? null, worst: Math.max(0, ...failoverMs) },
      idlePercent: round(Math.max(...idle.map(({ share }) => share)) * 100),
      idleMemoryMb: Math.round(Math.max(...idle.map(({ memoryMb }) => memoryMb))),
      ...large,
    }
  })
}

/** @returns the longest time without a commit around each transfer, in milliseconds */
async function handOver(transfers, { workers, leaderOf, log }) {
  const gaps = []
  if (transfers > 0) await workers.get(1).call('load')
  for (let transfer = 1; transfer <= transfers; transfer++) {
    await sleep(SETTLE_MS)
    const leader = await leaderOf(1)
    await workers.get(1).call('gap')
    const next = await workers.get(leader).call('transfer')
    await sleep(500)
    const gapMs = Math.round(await workers.get(1).call('gap'))
    gaps.push(gapMs)
    log(`${leader} hands over to ${next}: ${gapMs} ms without a commit`)
  }
  return gaps
}

/** @returns the longest time without a commit after each kill, in milliseconds */
async function killLeaders(kills, { workers, start, leaderOf, log }) {
  const gaps = []
  let observer
  for (let kill = 1; kill <= kills; kill++) {
    const leader = await leaderOf(PIDS.find((pid) => pid !== observer) ?? 1)
    if (observer === undefined || observer === leader) {
      observer = PIDS.find((pid) => pid !== leader)
      await workers.get(observer).call('load')
      await sleep(SETTLE_MS)
    }
    await workers.get(observer).call('gap')
    workers.get(leader).child.kill('SIGKILL')
    await sleep(SETTLE_MS + 1_000)
    const gapMs = Math.round(await workers.get(observer).call('gap'))
    gaps.push(gapMs)
    log(`leader ${leader} killed: ${gapMs} ms without a commit`)
    await start(leader)
    await sleep(SETTLE_MS)
  }
  return gaps
}

/** @returns the members, at free ports */
async function localPeers() {
  const ports = await freePorts(PIDS.length)
  return PIDS.map((pid, index) => ({ pid, endpoint: `tcp://127.0.0.1:${ports[index]}` }))
}

function round(value) {
  return value === undefined ? null : Math.round(value * 100) / 100
}

/** Draws the result of `run`. */
export function lines(result) {
  const { commitsPerSecond, p50Ms, p99Ms, failoverMs, transferMs } = result
  const { idlePercent, idleMemoryMb, megabytes } = result
  const goals = { 1: 800, 64: 15_000, 1000: 40_000 }
  return [
    ...Object.entries(commitsPerSecond).map(
      ([proposers, commits]) =>
        `  ${`${proposers} proposers`.padEnd(22)}${`${commits}`.padStart(14)} commits/s ` +
        `(goal ${goals[proposers]}), p50 ${p50Ms[proposers]} ms, p99 ${p99Ms[proposers]} ms`,
    ),
    `  leader killed: ${failoverMs.median} ms without a commit, at worst ${failoverMs.worst} ` +
      '(goal 500 and 2000)',
    `  leader hands over: ${transferMs.median} ms without a commit, at worst ${transferMs.worst} ` +
      '(goal 300)',
    goalLine('idle, % of a core', idlePercent, '<= 1'),
    goalLine('idle, MB', idleMemoryMb, '<= 100'),
    ...(megabytes === undefined ? [] : linesOfState(result)),
  ]
}

function linesOfState({ megabytes, snapshotPauseMs, controlPauseMs, ...result }) {
  return [
    `  a state of ${megabytes} MB: its snapshot takes ${result.snapshotSeconds} s`,
    `  longest pause ${snapshotPauseMs} ms, without a snapshot ${controlPauseMs} ms (goal: 20 more)`,
    goalLine('restart, s', result.snapshotRestartSeconds, '<= 15'),
    goalLine('restart from a log, s', result.restartSeconds, '<= 15'),
    goalLine('new member, s', result.joinSeconds, '<= 40'),
    goalLine('writes meanwhile, share', result.joinWritesShare, '>= 0.5'),
  ]
}
