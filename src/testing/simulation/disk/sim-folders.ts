/** Gives each path that an application uses its own folder on the simulated disk of its process. */
import { resolve } from 'node:path'
import type { Pid } from '../../../common/model/pid.ts'
import type { Files } from '../../../common/ports/files.ts'
import type { SimProcess } from '../cluster/sim-process.ts'

/** The parts of a process that a simulated folder uses. */
type DiskUser = Pick<SimProcess, 'pid' | 'disk' | 'microtask'>

/**
 * Maps paths to simulated folders. The first path that a node uses gets the root of its disk, the
 * same folder as `local.disk`. Later paths get the subfolders `1/`, `2/` and so on.
 */
export class SimFolders {
  readonly #paths = new Map<Pid, string[]>()
  readonly #files = new WeakMap<DiskUser, Files[]>()

  of(process: DiskUser, folder: string): Files {
    const paths = this.#paths.get(process.pid) ?? []
    const path = resolve(folder)
    if (!paths.includes(path)) this.#paths.set(process.pid, [...paths, path])
    const index = paths.includes(path) ? paths.indexOf(path) : paths.length
    const files = this.#files.get(process) ?? []
    this.#files.set(process, files)
    return (files[index] ??= subfolder(process, index === 0 ? '' : `${index}/`))
  }
}

function subfolder(process: DiskUser, prefix: string): Files {
  const { disk } = process
  const isOwn = (name: string): boolean =>
    name.startsWith(prefix) && !name.includes('/', prefix.length)
  // A flag suffices as the lock, because only one process uses a disk at a time.
  let isLocked = false
  return {
    lock(done) {
      if (prefix === '') return disk.lock(done)
      const error = isLocked ? { code: 'LOCKED', message: 'the folder is in use' } : undefined
      isLocked = true
      process.microtask(() => done(error))
    },
    close(done) {
      if (prefix === '') return disk.close(done)
      isLocked = false
      process.microtask(() => done(undefined))
    },
    list: (done) =>
      disk.list((error, names) =>
        done(
          error,
          names?.filter(isOwn).map((name) => name.slice(prefix.length)),
        ),
      ),
    open: (name, create, done) => disk.open(prefix + name, create, done),
    rename: (from, to, done) => disk.rename(prefix + from, prefix + to, done),
    remove: (name, done) => disk.remove(prefix + name, done),
    syncFolder: (done) => disk.syncFolder(done),
    freeBytes: (done) => disk.freeBytes?.(done),
  }
}
