// @ts-check
/** Temporary folders. None outlives this process, or the test file that has created it. */
import { mkdtempSync, rmSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
// At the exit, children must end before their folders are removed.
import './program.js'

/** @type {Set<string>} */
const folders = new Set()
process.on('exit', () => removeFolders())

/** Creates an empty folder, whose path is short enough for Unix sockets. */
export function tempFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'rx-cluster-'))
  folders.add(folder)
  return folder
}

/** Removes these temporary folders, or all. */
export function removeFolders(/** @type {Iterable<string>} */ paths = folders) {
  for (const path of paths) {
    rmSync(path, { recursive: true, force: true, maxRetries: 5 })
    folders.delete(path)
  }
}

/** Removes all temporary folders, while this process goes on to close files: Windows waits for that. */
export async function removeFoldersWhenClosed() {
  const paths = [...folders]
  // A folder that cannot be removed fails its own test file, and not every later one.
  folders.clear()
  await Promise.all(paths.map((path) => rm(path, { recursive: true, force: true, maxRetries: 10 })))
}

/**
 * Runs `work` with the path of a folder, which is removed afterwards in any case.
 *
 * @template T
 * @param {(folder: string) => T | Promise<T>} work
 */
export async function withDirectory(work) {
  const folder = tempFolder()
  try {
    return await work(folder)
  } finally {
    removeFolders([folder])
  }
}
