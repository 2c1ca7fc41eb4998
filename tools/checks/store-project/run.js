/** Runs the manual's store sample as three processes, with an application and a client. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../harness/ports.js'
import { StepFailure } from '../steps.js'

/**
 * @param {import('../steps.js').Check} check
 * @param {string} cwd a project in which the package is installed
 */
export async function runStoreProject({ execute, start }, cwd) {
  const page = readFileSync(join(cwd, 'node_modules/rx-cluster/docs/store/store.md'), 'utf8')
  const blocks = [...page.matchAll(/^```[jt]s.*\n([^]*?)^```/gm)].map(([, code]) => code)
  const sample = blocks.find((code) => code.includes('openStore('))
  if (sample === undefined) throw new StepFailure('store.md has no sample with openStore')
  const application =
    "import { runApplication } from './application.js'\nrunApplication(node, store)\n"
  writeFileSync(join(cwd, 'store.mjs'), sample + application)
  for (const name of ['application.js', 'client.js']) {
    copyFileSync(new URL(name, import.meta.url), join(cwd, name))
  }
  const ports = await freePorts(4)
  const peers = ports.map((port, index) => ({
    pid: index + 1,
    endpoint: `tcp://127.0.0.1:${port}`,
  }))
  writeFileSync(join(cwd, 'cluster.json'), JSON.stringify({ peers }))
  await execute('node_modules/.bin/rx-cluster', ['check', 'cluster.json'], { cwd })

  const replicas = ['1', '2', '3'].map((pid) =>
    start(process.execPath, ['store.mjs', pid], { cwd }),
  )
  for (const { stdout } of replicas) stdout.resume()
  try {
    await execute(process.execPath, ['client.js'], { cwd, timeoutMs: 60_000 })
  } finally {
    for (const replica of replicas) replica.kill('SIGKILL')
  }
}
