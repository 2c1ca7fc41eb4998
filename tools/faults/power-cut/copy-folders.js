// @ts-check
/** Copies the folders of running replicas. */
import { readdirSync, statSync } from 'node:fs'
import { cp, lstat, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'

/**
 * Copies each folder into `target`, under its own name. A copy may end within an append, as a disk
 * does after a power cut. If a file is created, replaced or removed meanwhile, the copying starts
 * again: no disk ever had the old snapshot beside the compacted log.
 *
 * @param {readonly string[]} folders
 * @param {string} target
 */
export async function copyFolders(folders, target) {
  for (;;) {
    await rm(target, { recursive: true, force: true })
    const before = listing(folders)
    const results = await Promise.allSettled(
      folders.map((folder) =>
        cp(folder, join(target, basename(folder)), { recursive: true, filter }),
      ),
    )
    const errors = results.flatMap((result) =>
      result.status === 'rejected' ? [result.reason] : [],
    )
    const failure = errors.find(({ code }) => code !== 'ENOENT')
    if (failure !== undefined) throw failure
    if (errors.length === 0 && listing(folders) === before) return
  }
}

/** Leaves out a replica's lock, which is a socket. @param {string} path */
async function filter(path) {
  return !(await lstat(path)).isSocket()
}

/** Returns the paths and identities of all files. @param {readonly string[]} folders */
function listing(folders) {
  const paths = folders.flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)))
  return paths
    .toSorted()
    .map((path) => {
      // A file system reuses the inode of a removed file.
      const stats = statSync(path, { throwIfNoEntry: false })
      return `${path} ${stats?.ino} ${stats?.birthtimeMs}`
    })
    .join('\n')
}
