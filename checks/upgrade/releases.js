/** Earlier releases, taken from the git history. */
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { StepSkipped } from '../steps.js'

/** The first release with a store. */
export const STORE_RELEASE = '9a43740'
/** The first release with streams, topics, presence, NestJS, TLS and NATS. */
export const FLOW_RELEASE = 'd40fa77c'
/** The first release with `joinCluster`. */
export const JOIN_RELEASE = 'b3f46108'
/** The first release with retained topics. */
export const RETAIN_RELEASE = 'cf52dfcf'
/** The first release with `retainedMap`. */
export const MAP_RELEASE = '3d6b6cf2'
/** The releases from that one on, the oldest first. */
export const SINCE_MAPS = [MAP_RELEASE, 'b2c1d4b9', 'd9588a5a', 'ac3601b0', '171f40e8', '39af106a', '01228765', 'db842b13', '689d1967', 'd2afdd9e']
/** The first release with `joinCluster({ nats })`. */
export const NATS_JOIN_RELEASE = '39af106a'
/** The last release that lacks version 4 of the store. */
export const STORE_3_RELEASE = 'd2afdd9e'
export const RELEASES = [
  'e7af05f',
  STORE_RELEASE,
  FLOW_RELEASE,
  JOIN_RELEASE,
  RETAIN_RELEASE,
  ...SINCE_MAPS,
]
export const LATEST_RELEASE = RELEASES[RELEASES.length - 1]

/** Returns the releases from this one on, the oldest first. @param {string} commit */
export const releasesSince = (commit) => RELEASES.slice(RELEASES.indexOf(commit))

/** A build is named by the folder that holds its `dist`. */
export const THIS_BUILD = fileURLToPath(new URL('../..', import.meta.url))
export const TSC = join(THIS_BUILD, 'node_modules/typescript/bin/tsc')

/**
 * Writes files of a commit into a new folder.
 *
 * @param {import('../steps.js').Check} check
 * @param {string} commit
 * @param {string} folder
 * @param {string[]} paths
 */
export async function extract({ execute }, commit, folder, paths) {
  const git = (/** @type {string[]} */ ...args) => execute('git', args, { cwd: THIS_BUILD })
  mkdirSync(folder)
  try {
    await git('archive', '--output', `${folder}.tar`, commit, ...paths)
  } catch (failure) {
    if ((await git('rev-parse', '--is-shallow-repository')).trim() !== 'true') throw failure
    throw new StepSkipped(`this shallow clone lacks ${commit}: run git fetch --unshallow`)
  }
  await execute('tar', ['-xf', `${folder}.tar`, '-C', folder])
}

/**
 * Builds a commit with the dependencies of this tree.
 *
 * @param {import('../steps.js').Check} check
 * @param {string} commit
 * @returns {Promise<string>} the build
 */
export async function buildRelease(check, commit) {
  const cwd = join(check.directory, commit)
  // A bundle starts in half the time, and a check starts dozens of processes.
  const isBundled = RELEASES.indexOf(commit) >= RELEASES.indexOf(JOIN_RELEASE)
  const paths = ['src', 'package.json', 'tsconfig.json', 'tsconfig.build.json']
  await extract(check, commit, cwd, isBundled ? [...paths, 'build'] : paths)
  symlinkSync(join(THIS_BUILD, 'node_modules'), join(cwd, 'node_modules'))
  const flags = ['--noCheck', '--declaration', 'false', '--emitDeclarationOnly', 'false']
  const args = isBundled ? ['build/run.js'] : [TSC, '-p', 'tsconfig.build.json', ...flags]
  await check.execute(process.execPath, args, { cwd })
  return cwd
}

/** Makes a folder a project that can import this build and its packages. @param {string} folder */
export function dependOnThisBuild(folder) {
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(THIS_BUILD, join(folder, 'node_modules/rx-cluster'))
  for (const name of readdirSync(join(THIS_BUILD, 'node_modules'))) {
    if (name.startsWith('.')) continue
    symlinkSync(join(THIS_BUILD, 'node_modules', name), join(folder, 'node_modules', name))
  }
}
