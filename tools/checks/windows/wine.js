// @ts-check
/** Runs programs of Windows under Wine, each with a server, a network and process ids of its own. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'

/** Where Debian and Ubuntu have the programs. The scripts in the PATH ask for 32-bit Wine too. */
const WINE = '/usr/lib/wine/wine64'
const SERVER = '/usr/lib/wine/wineserver64'
const PATH = `${process.env['PATH']}:/usr/sbin:/sbin`
/** All processes end with the first one, also Wine's server, which spins on the sockets of killed ones. */
const NAMESPACES = ['--net', '--pid', '--fork', '--kill-child', '--mount-proc']
/** Longer than the limit of a scenario, which says more about a hang. */
const TIMEOUT_MS = 900_000

/**
 * @typedef {(command: string[], options?: { cwd?: string, env?: object }) => Promise<string>} Run
 * @typedef {{ run: Run, runOnLinux: Run }} Wine
 */

/** Returns an absolute path of this machine as Wine shows it. */
export function windowsPath(/** @type {string} */ path) {
  return `Z:${path.replaceAll('/', '\\')}`
}

/** Names all that this machine lacks. */
export function missingForWine() {
  if (process.platform !== 'linux') return ['Linux']
  const works = (/** @type {string} */ program, /** @type {string[]} */ ...args) =>
    spawnSync(program, args, { env: { ...process.env, PATH } }).status === 0
  const needs = {
    'Wine (apt install wine64)': existsSync(WINE),
    'root, to create namespaces with unshare': works('unshare', ...NAMESPACES, 'true'),
    'ip (apt install iproute2)': works('ip', '-Version'),
    'micromamba, to fetch Node.js for Windows': works('micromamba', '--version'),
  }
  return Object.entries(needs).flatMap(([need, isMet]) => (isMet ? [] : [need]))
}

/**
 * Installs a Windows with Node.js and OpenSSL into the folder of a check.
 *
 * @param {import('../steps.js').Check} check
 * @param {number} major the version of Node.js
 * @returns {Promise<Wine>}
 */
export async function setUpWine({ execute, directory }, major) {
  const programs = join(directory, 'programs')
  const source = ['--override-channels', '--channel', 'conda-forge', '--platform', 'win-64']
  await execute('micromamba', ['create', '--yes', '--quiet', '--prefix', programs, ...source, `nodejs=${major}`, 'openssl'])
  const settings = {
    PATH,
    WINEPREFIX: join(directory, 'windows'),
    WINEPATH: [programs, join(programs, 'Library/bin')].map(windowsPath).join(';'),
    WINEDEBUG: '-all',
    // Otherwise Wine offers to download .NET and a browser engine.
    WINEDLLOVERRIDES: 'mscoree,mshtml=',
    OUTPUT: join(directory, 'output.txt'),
  }
  // Wine passes its environment on, and the settings of `npm run` name paths of Linux.
  const inherited = Object.keys(process.env).filter((name) => /^npm_/i.test(name))
  const cleared = Object.fromEntries(inherited.map((name) => [name, undefined]))

  /** @type {(script: string) => Run} */
  const isolated = (script) => (command, { cwd, env } = {}) =>
    execute('unshare', [...NAMESPACES, 'sh', '-c', `ip link set lo up && ${script}`, 'sh', ...command], {
      cwd,
      env: { ...cleared, ...settings, ...env },
      timeoutMs: TIMEOUT_MS,
    })

  // Node.js refuses the version of Windows that Wine 8 claims by default. The server saves this as it ends.
  await isolated(`${WINE} "$@" && ${SERVER} --wait`)(['winecfg', '-v', 'win10'])
  return {
    // Under Wine, Node.js cannot write to a pipe of Linux.
    run: isolated(`${WINE} "$@" >"$OUTPUT" 2>&1; status=$?; cat "$OUTPUT"; exit $status`),
    runOnLinux: isolated('"$@"'),
  }
}
