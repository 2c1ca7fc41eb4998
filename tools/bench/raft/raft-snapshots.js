/** A large state: how long its snapshot stops the process, a restart, and a new member. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

/** Each value of the state. */
const VALUE_KIB = 64
const CONTROL_SECONDS = 10
/** An entry, and what its header and that of the command take. */
const ENTRY_BYTES = 256
const OVERHEAD_BYTES = 32

/**
 * @param start starts a replica; returns its worker
 * @param peers two free addresses
 */
export async function measureSnapshots({ start, peers, folder, megabytes, log }) {
  const folderOf = (pid) => join(folder, `documents-${pid}`)
  const values = (megabytes * 1024) / VALUE_KIB
  const open = (pid, members) =>
    start({ pid, members, peers, folder: folderOf(pid), machine: 'documents' })
  let first = await open(1, [1])
  await first.call('fill', { values, kib: VALUE_KIB })
  log(`${megabytes} MB written`)
  await first.call('rewrite')
  const control = await first.call('pause', { seconds: CONTROL_SECONDS })
  const snapshot = await first.call('snapshot')
  log(
    `snapshot: ${snapshot.seconds} s, longest pause ${snapshot.pauseMs} ms, ` +
      `without one ${control.pauseMs} ms`,
  )
  first.child.kill('SIGKILL')
  const startMs = performance.now()
  first = await open(1, [1])
  await first.call('ready')
  const restartSeconds = secondsSince(startMs)
  log(`restart: ${restartSeconds} s`)
  await first.call('rewrite')
  await sleep(1_000)
  const before = await first.call('rate', { seconds: 5 })
  const second = await open(2, [1, 2])
  const joinMs = performance.now()
  const during = first.call('rateUntilJoined', { peer: peers[1] })
  const writes = await during
  const joinSeconds = secondsSince(joinMs)
  log(`a new member votes after ${joinSeconds} s; writes meanwhile ${writes}/s, before ${before}/s`)
  first.child.kill('SIGKILL')
  second.child.kill('SIGKILL')
  return {
    megabytes,
    snapshotSeconds: snapshot.seconds,
    snapshotPauseMs: snapshot.pauseMs,
    controlPauseMs: control.pauseMs,
    snapshotRestartSeconds: restartSeconds,
    joinSeconds,
    joinWritesShare: Math.round((writes / before) * 100) / 100,
  }
}

/** Restarts from a log without a snapshot. */
export async function measureLog({ start, peers, folder, megabytes, log }) {
  const settings = { pid: 1, members: [1], peers, folder: join(folder, 'log'), machine: 'commands' }
  const first = await start(settings)
  const commands = Math.round((megabytes * 2 ** 20) / ENTRY_BYTES)
  await first.call('append', { commands, bytes: ENTRY_BYTES - OVERHEAD_BYTES })
  log(`${commands} commands of ${ENTRY_BYTES} bytes written`)
  first.child.kill('SIGKILL')
  const startMs = performance.now()
  const second = await start(settings)
  await second.call('ready')
  const restartSeconds = secondsSince(startMs)
  second.child.kill('SIGKILL')
  log(`restart with a log of ${megabytes} MB: ${restartSeconds} s`)
  return { restartSeconds }
}

function secondsSince(startMs) {
  return Math.round((performance.now() - startMs) / 10) / 100
}
