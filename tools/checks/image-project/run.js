// @ts-check
/** Installs the package as the README says, and follows the Dockerfile in an empty folder. */
import { copyFileSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { defer, firstValueFrom, retry } from 'rxjs'
import { freePorts } from '../../harness/ports.js'
import { StepFailure } from '../steps.js'

const README = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8')
const RECIPES = 'node_modules/rx-cluster/examples/deploy'

/**
 * @param {import('../steps.js').Check} check
 * @param {string} cwd
 * @param {string} tarball
 */
export async function runImageProject(check, cwd, tarball) {
  const [home, image] = [join(cwd, 'home'), join(cwd, 'app')]
  const project = await install(check, home, tarball)
  mkdirSync(image)
  // With the user's cache, npm would not need the tarball.
  const env = { npm_config_cache: join(cwd, 'cache'), npm_config_audit: 'false' }
  const dockerfile = readFileSync(join(project, RECIPES, 'Dockerfile'), 'utf8')
  for (const [, sources, command] of dockerfile.matchAll(/^(?:COPY (.*) \.\/|RUN (.*))$/gm)) {
    if (command !== undefined) await check.execute('sh', ['-c', command], { cwd: image, env })
    else await check.execute('sh', ['-c', `cp ${sources} "$0"`, image], { cwd: project })
  }
  rmSync(home, { recursive: true })
  const [, command = ''] = /^CMD (.*)/m.exec(dockerfile) ?? []
  await awaitReady(check, image, JSON.parse(command))
}

/**
 * @param {import('../steps.js').Check} check
 * @param {string} home
 * @param {string} tarball stands in for the result of the README's `npm pack`
 * @returns {Promise<string>} the folder of the project
 */
async function install({ execute }, home, tarball) {
  const [clone, project] = [join(home, 'clone'), join(home, 'hello')]
  mkdirSync(clone, { recursive: true })
  const [, before = '', destination = '', after = ''] =
    /^```sh\n([^`]*)npm pack --pack-destination (.*)\n([^`]*)/m.exec(README) ?? []
  await execute('sh', ['-ec', before], { cwd: clone })
  copyFileSync(tarball, join(clone, destination, basename(tarball)))
  const recipe = `npm i fastify && npm pkg set type=module && cp ${RECIPES}/fastify.js .`
  await execute('sh', ['-ec', after + recipe], { cwd: clone, env: { npm_config_audit: 'false' } })
  return project
}

/**
 * @param {import('../steps.js').Check} check
 * @param {string} cwd
 * @param {[string, ...string[]]} command
 */
async function awaitReady({ start }, cwd, [program, ...args]) {
  const [PORT, CLUSTER_PORT] = await freePorts(2)
  const env = { ...process.env, HOST: '127.0.0.1', CLUSTER_HOST: '127.0.0.1', PORT, CLUSTER_PORT }
  const service = start(program, args, { cwd, env })
  const ready = defer(async () => {
    const { status } = await fetch(`http://127.0.0.1:${PORT}/readyz`)
    if (status !== 200) throw new StepFailure(`/readyz answers ${status}`)
  })
  await firstValueFrom(ready.pipe(retry({ count: 300, delay: 200 }))).finally(() =>
    service.kill('SIGKILL'),
  )
}
