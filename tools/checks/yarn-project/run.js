// @ts-check
/** A project of Yarn 4 with Plug'n'Play, which replaces `node:fs` and has no `node_modules`. */
import { match } from 'node:assert/strict'
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../harness/ports.js'
import { Program } from '../../harness/program.js'

const README = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8')
/** TypeScript 7 cannot find packages under Plug'n'Play. */
const PACKAGES = ['rxjs@7', 'io-ts', 'fp-ts', 'typescript@5.9', '@types/node@20']
/** What `yarn node` passes. Without Yarn in between, a kill reaches the program. */
const NODE = [process.execPath, '--require', './.pnp.cjs', '--loader', './.pnp.loader.mjs']

/**
 * @param {import('../steps.js').Check} check
 * @param {string} cwd
 * @param {string} tarball
 */
export async function runYarnProject({ execute, directory }, cwd, tarball) {
  const tools = join(directory, 'yarn-tools')
  await execute('npm', ['install', '--prefix', tools, '--no-audit', '@yarnpkg/cli-dist@4'])
  const registry = (await execute('npm', ['config', 'get', 'registry'])).trim()
  const env = {
    YARN_NPM_REGISTRY_SERVER: registry,
    YARN_UNSAFE_HTTP_WHITELIST: new URL(registry).hostname,
    YARN_GLOBAL_FOLDER: join(tools, 'global'),
    YARN_ENABLE_TELEMETRY: '0',
    // Yarn would ask a search service for the types of each package.
    YARN_TS_ENABLE_AUTO_TYPES: '0',
  }
  const yarn = (/** @type {string[]} */ ...args) =>
    execute(join(tools, 'node_modules/.bin/yarn'), args, { cwd, env })

  mkdirSync(cwd)
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
  await yarn('add', `rx-cluster@file:${tarball}`, ...PACKAGES)
  const blocks = README.matchAll(/^```(?:typescript\n\/\/ (\S+)|json)\n([^]*?)^```/gm)
  for (const [, name = 'config.json', code = ''] of blocks) writeFileSync(join(cwd, name), code)
  const [, compile = ''] = /^npx (tsc .*)/m.exec(README) ?? []
  await yarn(...compile.split(' '))
  await yarn('node', 'election.test.js')
  await yarn('rx-cluster', 'check', 'config.json')
  await elect(cwd)
  copyFileSync(new URL('application.js', import.meta.url), join(cwd, 'application.js'))
  match(await yarn('node', 'application.js'), /^restored$/m)
}

/** Runs the README's program three times, on free ports. @param {string} cwd */
async function elect(cwd) {
  const ports = await freePorts(3)
  const peers = ports.map((port, at) => ({ pid: at + 1, endpoint: `tcp://127.0.0.1:${port}` }))
  writeFileSync(join(cwd, 'config.json'), JSON.stringify({ peers }))
  const nodes = peers.map(
    ({ pid }) => new Program([...NODE, 'main.js', `${pid}`], { cwd, timeout: 60_000 }),
  )
  try {
    await nodes[0]?.line((line) => line === 'node 1 leads')
  } finally {
    await Promise.all(nodes.map((node) => node.kill()))
  }
}
