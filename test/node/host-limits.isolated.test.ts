/** Runtimes that replace or restrict `node:fs`: Yarn's Plug'n'Play, and the permission model. */
import fs from 'node:fs'
import Module, { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { tap, timer } from 'rxjs'
import { afterEach, expect, it, vi } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { requireDescriptors } from '../../src/common/runtime/free-descriptors.ts'
import { readConfig } from '../../src/node/config/read-config.ts'
import { writeAtomically } from '../../src/raft/backup/safe-files.ts'
import { simulate } from '../../src/testing.ts'

afterEach(() => {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
})

/** Yarn's handles cannot sync, and read nothing without a length. */
function useHandlesOfYarn(): void {
  const { open } = fs.promises
  vi.spyOn(fs.promises, 'open').mockImplementation(async (...args) => {
    const handle = await open(...args)
    const read = handle.read.bind(handle)
    return Object.assign(handle, {
      sync: () => Promise.reject(new Error('Method not implemented.')),
      read: (buffer: Uint8Array, offset = 0, length = 0) => read(buffer, offset, length, null),
    })
  })
  syncBuiltinESMExports()
}

it('under Yarn, a config is read', async () => {
  const path = join(tempFolder(), 'config.json')
  fs.writeFileSync(path, '{ "cluster": "shop", "endpoint": "inproc://a" }')
  useHandlesOfYarn()
  expect(await readConfig(path)).toMatchObject({ cluster: 'shop' })
})

it('under Yarn, a backup is synced before its rename, and its folder afterwards', async () => {
  const path = join(tempFolder(), 'backup')
  const syncs: object[] = []
  vi.spyOn(fs, 'fsync').mockImplementation((descriptor, done) => {
    syncs.push({ isFile: fs.fstatSync(descriptor).isFile(), isRenamed: fs.existsSync(path) })
    done(null)
  })
  useHandlesOfYarn()
  await writeAtomically(path, (file) => file.writeFile('data'))
  expect(syncs).toEqual([
    { isFile: true, isRenamed: false },
    { isFile: false, isRenamed: true },
  ])
})

it('a simulation runs although the resolver of require reads files', () => {
  const internals = Module as unknown as { _resolveFilename(...args: unknown[]): string }
  const resolve = internals['_resolveFilename'].bind(Module)
  vi.spyOn(internals, '_resolveFilename').mockImplementation((...args) => {
    fs.existsSync('package.json')
    return resolve(...args)
  })
  const onTick = vi.fn()
  simulate({ peers: 1, protocol: () => timer(5).pipe(tap(onTick)) }, (world) => world.run(10))
  expect(onTick).toHaveBeenCalledOnce()
})

it('only a lack of descriptors is reported as one', () => {
  const failingWith = (code: string) => () => {
    vi.spyOn(fs, 'openSync').mockImplementationOnce(() => {
      throw Object.assign(new Error(code), { code })
    })
    syncBuiltinESMExports()
    requireDescriptors(2)
  }
  expect(failingWith('ERR_ACCESS_DENIED')).not.toThrow()
  expect(failingWith('EMFILE')).toThrow('ulimit -n')
  expect(failingWith('ENFILE')).toThrow("the system's limit")
})
