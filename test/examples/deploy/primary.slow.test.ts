/** Runs `examples/deploy/cluster.js` with a stand-in for its service. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { startNode } from '../../support/processes.ts'

/** The first worker pauses the primary, and dies before that has answered its `listen`. */
const WORKER = `
import cluster from 'node:cluster'
import { createServer } from 'node:net'
const isFirst = cluster.worker.id === 1
if (isFirst) process.kill(process.ppid, 'SIGSTOP')
createServer().listen(0, '127.0.0.1', () => process.send('ready', () => console.log('serving')))
if (isFirst) {
  console.log(process.pid)
  setTimeout(() => process.kill(process.pid, 'SIGKILL'), 100)
}`

function startPrimary(count: number, worker: string) {
  const cwd = tempFolder()
  copyFileSync(
    new URL('../../../examples/deploy/cluster.js', import.meta.url),
    join(cwd, 'cluster.js'),
  )
  writeFileSync(join(cwd, 'express.js'), worker)
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
  return startNode(['cluster.js'], { cwd, env: { ...process.env, WORKERS: `${count}` } })
}

it('replaces a worker that dies while it begins to listen', { timeout: 60_000 }, async () => {
  const primary = startPrimary(2, WORKER)
  const pid = await primary.line((line) => /^\d+$/.test(line))
  // Only the last thread's end closes the worker's channel.
  const status = () => readFileSync(`/proc/${pid}/status`, 'utf8')
  await expect.poll(status, { timeout: 20_000 }).toMatch(/zombie[^]*Threads:\s+1\n/)
  primary.child.kill('SIGCONT')
  await primary.until(() => primary.out.match(/serving/g)?.[1])
  expect(await primary.kill('SIGTERM')).toMatchObject({ code: 0 })
})

it('starts its only worker again until that is ready', { timeout: 60_000 }, async () => {
  const primary = startPrimary(
    1,
    `import cluster from 'node:cluster'
    if (cluster.worker.id === 1) process.exit(1)
    process.send('ready', () => console.log('serving'))`,
  )
  await primary.line((line) => line === 'serving')
  expect(await primary.kill('SIGTERM')).toMatchObject({ code: 0 })
})
