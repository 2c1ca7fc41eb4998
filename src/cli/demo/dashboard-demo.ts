/** `demo --dashboard`: runs a cluster and its dashboard, and kills the leader now and then. */
import { type ChildProcess, fork } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Subject, defer, delay, exhaustMap, merge, tap, timer } from 'rxjs'
import { runDashboard } from '../run-dashboard.ts'
import type { NodeView } from '../../dashboard/server/view.ts'
import { CommandError } from '../errors.ts'
import { localConfig } from './local-config.ts'
import { killChild } from './run.ts'

const FIRST_KILL_MS = 20_000
const KILL_EVERY_MS = 30_000
const DOWN_MS = 8_000

/** Runs until SIGINT or SIGTERM, and leaves no process or file behind. */
export async function dashboardDemo(peers: number, kills: boolean): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'rx-cluster-demo-'))
  const config = join(directory, 'config.json')
  const children = new Map<number, ChildProcess>()
  const failures = new Subject<never>()
  let leader = 1
  const start = (pid: number): void => {
    const child = fork(new URL('./shop-worker.js', import.meta.url), [config, String(pid)])
    children.set(pid, child)
    child.on('error', (error) => failures.error(error))
    child.on('exit', (code) => {
      if (code !== null) failures.error(new CommandError(`node ${pid} exited with code ${code}`))
    })
  }
  const noteLeader = ({ pid, status }: NodeView): void => {
    if (status?.replicas[0]?.role === 'leader') leader = pid
  }
  const restartLeader = defer(async () => {
    const pid = leader
    console.log(`Killing node ${pid}, the leader. It restarts in ${DOWN_MS / 1_000} s.`)
    await killChild(children.get(pid) as ChildProcess)
    return pid
  }).pipe(delay(DOWN_MS), tap(start))
  // Ignore further SIGINTs: npm forwards the terminal's ^C, and that duplicate must not interrupt
  // the cleanup.
  const ignore = (): void => undefined
  try {
    await writeFile(config, JSON.stringify(await localConfig(peers, 1)))
    await runDashboard(config, { port: 0 }, (url, reports) =>
      defer(() => {
        process.on('SIGINT', ignore)
        for (let pid = 1; pid <= peers; pid++) start(pid)
        console.log(`${peers} processes exchange orders and share a store.`)
        console.log(`\nDashboard: ${url}\nPress Ctrl+C to stop.\n`)
        const restarts = timer(FIRST_KILL_MS, KILL_EVERY_MS).pipe(exhaustMap(() => restartLeader))
        return merge(failures, reports.pipe(tap(noteLeader)), kills ? restarts : [])
      }),
    )
  } finally {
    await Promise.all([...children.values()].map(killChild))
    await rm(directory, { recursive: true, force: true })
    process.off('SIGINT', ignore)
  }
}
