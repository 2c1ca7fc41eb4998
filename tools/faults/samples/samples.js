// @ts-check
/** The five programs that people copy, and how their clients talk to them. */
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The `retain` of the board's chat, and of `lines.ts`. */
const RETAINS = 100
const PACKAGES = ['express', 'fastify', 'rxjs', 'socket.io', 'socket.io-adapter', 'zod']

/**
 * @typedef {object} Sample
 * @property {(folder: string) => Promise<string>} build writes it to a project, and returns its server
 * @property {import('./ledger.js').Promises} promises
 * @property {boolean} [isOnOneHost] whether it listens at 127.0.0.1, whatever its variables say
 * @property {Web} [web] undefined for Socket.IO
 */

/**
 * @typedef {object} Web a sample with server-sent events
 * @property {(user: string) => string} events returns the path of a stream
 * @property {string} page the path that a tab opens
 * @property {(id: number) => { path: string, body: unknown }} posting
 * @property {(data: any) => unknown} idOf undefined for the data of other events
 * @property {number} [retryMs] how long its page waits to reconnect, if it ignores `retry`
 * @property {boolean} [hasOwnPort] whether events are posted to the port after that of the streams
 */

/** @param {string} path */
const inPackage = (path) => fileURLToPath(new URL(`../${path}`, import.meta.resolve('rx-cluster')))
/** @param {string} name */
const here = (name) => fileURLToPath(new URL(name, import.meta.url))

/** Lets the programs in a folder import what an application would install. @param {string} folder */
export function createProject(folder) {
  const modules = join(folder, 'node_modules')
  mkdirSync(modules)
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  symlinkSync(inPackage(''), join(modules, 'rx-cluster'))
  for (const name of PACKAGES) symlinkSync(here(`../../../node_modules/${name}`), join(modules, name))
}

/** @param {string} page @returns {string[]} its blocks of JavaScript */
function codeOf(page) {
  const text = readFileSync(inPackage(`docs/${page}`), 'utf8')
  return [...text.matchAll(/^```(?:js|javascript)\b.*\n([^]*?)^```/gm)].map(([, code = '']) => code)
}

/** @param {string} input @param {string} file @param {'node' | 'browser'} platform */
async function compile(input, file, platform) {
  const { build } = await import('rolldown')
  const external = platform === 'node' ? /^[a-z]/ : []
  await build({ input, platform, external, tsconfig: false, output: { file } })
  return file
}

/** Writes a page. Its script can call `report`, which the tab defines. @param {string} folder @param {string} script */
function writePage(folder, script) {
  writeFileSync(join(folder, 'page.html'), `<script type="module">${script}</script>`)
}

/** @param {string} name @returns {Sample} */
function recipe(name) {
  return {
    promises: { tellsGaps: true },
    async build(folder) {
      const code = codeOf('running/deployment.md').find((one) => one.includes('EventSource'))
      writePage(
        folder,
        `const show = ({ msg }) => report('heard', msg.id)
        const reload = ({ type }) => type === 'gap' && report('gap')
        ${code}`,
      )
      cpSync(inPackage(`examples/deploy/${name}`), join(folder, name))
      return join(folder, name)
    },
    web: {
      events: () => '/events',
      page: '/tab/page.html',
      posting: (id) => ({ path: '/events', body: { id } }),
      idOf: ({ msg }) => msg.id,
    },
  }
}

/** @type {Sample} */
const board = {
  promises: { retains: RETAINS },
  isOnOneHost: true,
  build(folder) {
    cpSync(inPackage('examples/board/page.html'), join(folder, 'page.html'))
    return compile(inPackage('examples/board/server.ts'), join(folder, 'server.js'), 'node')
  },
  web: {
    events: (user) => `/events?room=lobby&user=${user}`,
    page: '/',
    posting: (id) => ({
      path: '/lines',
      body: [{ id: `${id}`, room: 'lobby', user: 'ann', text: `${id}`, at: id }],
    }),
    idOf: ({ line }) => line?.text,
    retryMs: 500,
  },
}

/** @type {Sample} */
const sse = {
  promises: { retains: RETAINS },
  isOnOneHost: true,
  async build(folder) {
    await compile(inPackage('examples/browsers/page.ts'), join(folder, 'page.js'), 'browser')
    writePage(
      folder,
      `import { linesFrom } from './page.js'
      linesFrom('/?room=lobby').subscribe(({ text }) => report('heard', text))`,
    )
    for (const name of ['sse', 'lines']) {
      await compile(inPackage(`examples/browsers/${name}.ts`), join(folder, `${name}.js`), 'node')
    }
    cpSync(here('sse-host.js'), join(folder, 'host.js'))
    return join(folder, 'host.js')
  },
  web: {
    events: () => '/?room=lobby',
    page: '/tab/page.html',
    posting: (id) => ({ path: '/', body: id }),
    idOf: ({ text }) => text,
    retryMs: 1_000,
    hasOwnPort: true,
  },
}

/** @type {Sample} */
const socketIo = {
  promises: {},
  async build(folder) {
    for (const code of codeOf('integrations/socket-io.md')) {
      const name = /^\/\/ (\w+\.cjs)/.exec(code)?.[1]
      if (name !== undefined) writeFileSync(join(folder, name), code)
    }
    cpSync(here('publisher.cjs'), join(folder, 'publisher.cjs'))
    return join(folder, 'server.cjs')
  },
}

/** @type {Record<string, Sample>} */
export const SAMPLES = {
  express: recipe('express.js'),
  fastify: recipe('fastify.js'),
  board,
  'socket.io': socketIo,
  sse,
}
