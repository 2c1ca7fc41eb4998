// @ts-check
/** Runs bundles in a folder that has no packages, and so no `zeromq`. */
import { match } from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { natsAbsence, startNats } from '../../harness/nats.js'
import { freePort } from '../../harness/ports.js'
import { StepSkipped } from '../steps.js'

export const bundleProject = {
  type: 'module',
  packages: ['esbuild@^0.28', '@nats-io/transport-node@~3.3'],
  files: { 'main.js': readFileSync(new URL('application.js', import.meta.url), 'utf8') },
  commands: [],
  run,
}

/**
 * @param {import('../steps.js').Check} check
 * @param {string} cwd
 */
async function run({ execute, directory }, cwd) {
  const page = readFileSync(join(cwd, 'node_modules/rx-cluster/docs/running/deployment.md'), 'utf8')
  const [, banner] = /--banner:js="(.*)"/.exec(page) ?? []
  const bundle = async (/** @type {string} */ name, /** @type {string[]} */ ...flags) => {
    const file = join(directory, 'bundles', name)
    const common = ['main.js', '--bundle', '--platform=node', '--external:zeromq']
    await execute('node_modules/.bin/esbuild', [...common, ...flags, `--outfile=${file}`], { cwd })
    return (/** @type {object} */ options, NODE_PATH = '') =>
      execute(process.execPath, [file, JSON.stringify(options)], { env: { NODE_PATH } })
  }
  const esm = await bundle('main.mjs', '--format=esm')
  const esmWithRequire = await bundle('banner.mjs', '--format=esm', `--banner:js=${banner}`)
  const commonJs = await bundle('main.cjs', '--format=cjs')

  const tcp = { host: '127.0.0.1', port: await freePort(), portCount: 1 }
  for (const joinWith of [esm, commonJs]) {
    match(await joinWith({ ...tcp, scheme: 'tls' }), /^joined/)
    match(await joinWith(tcp), /TRANSPORT_UNAVAILABLE.*ZeroMQ cannot be loaded.*Cannot find/)
  }
  match(await commonJs(tcp, join(cwd, 'node_modules')), /^joined/)

  if (natsAbsence() !== undefined) throw new StepSkipped(natsAbsence())
  const server = await startNats()
  try {
    const nats = { servers: [server.url] }
    match(await esm({ nats }), /Dynamic require.*as external, or define require/)
    for (const joinWith of [esmWithRequire, commonJs]) match(await joinWith({ nats }), /^joined/)
  } finally {
    server.close()
  }
}
