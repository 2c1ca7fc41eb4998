/** The copies with which `faults -- power-cut` restarts its replicas. */
import { mkdirSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { copyFolders } from '../power-cut/copy-folders.js'
import { tempFolder } from '../../harness/temp-folder.js'

it('a copy has the snapshot and the log of one moment, although both are replaced meanwhile', { tags: 'slow' }, async () => {
  const root = tempFolder()
  const at = (name: string) => join(root, 'replica', name)
  mkdirSync(at(''))
  const compact = async () => {
    for (let index = 1; index <= 500; index++) {
      writeFileSync(at('snapshot.new'), `log-${index}`)
      writeFileSync(at(`log-${index}`), '')
      renameSync(at('snapshot.new'), at('snapshot'))
      rmSync(at(`log-${index - 1}`), { force: true })
      await nextTurn()
    }
  }
  await Promise.all([compact(), copyFolders([at('')], join(root, 'copy'))])
  const copy = join(root, 'copy', 'replica')
  expect(readdirSync(copy).toSorted()).toEqual([readFileSync(join(copy, 'snapshot'), 'utf8'), 'snapshot'])
})

it('a missing folder is an error', async () => {
  const root = tempFolder()
  await expect(copyFolders([join(root, 'replica')], join(root, 'copy'))).rejects.toThrow('ENOENT')
})
