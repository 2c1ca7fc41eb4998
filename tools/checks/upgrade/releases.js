/** The list of releases, and builds of them from the git history. */
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { StepSkipped } from '../steps.js'

/** The releases whose stored data `test/compatibility` opens, the oldest first. */
export const RELEASES = [
  '0.1.0',
  '0.2.0',
  '0.3.0',
  '0.4.0',
  '0.5.0',
  '0.6.0',
  '0.7.0',
  '0.8.0',
  '0.9.0',
  '0.10.0',
  '0.11.0',
  '0.12.0',
  '0.13.0',
  '0.14.0',
  '0.15.0',
  '0.16.0',
]
/** The commit of the only release from which a rolling upgrade and the programs must work. */
export const PREVIOUS_RELEASE = 'd0e03ef6'

/** Returns the releases from this one on, the oldest first. @param {string} release */
export const releasesSince = (release) => RELEASES.slice(RELEASES.indexOf(release))

/** A build is named by the folder that holds its `dist`. */
export const THIS_BUILD = fileURLToPath(new URL('../../..', import.meta.url))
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
  await extract(check, commit, cwd, ['.'])
  symlinkSync(join(THIS_BUILD, 'node_modules'), join(cwd, 'node_modules'))
  await check.execute('npm', ['run', '--silent', 'build'], { cwd })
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
