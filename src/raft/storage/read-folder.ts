/** Reads the folder of a stopped replica without writing to it, so that it may be read-only. */
import { IDENTITY_FILE, type SavedIdentity, readIdentity } from './identity-file.ts'
import { type FolderVerdict, judgeFolder } from './judge-folder.ts'
import { SNAPSHOT_FILE } from './snapshot-file.ts'
import { type Steps, call, runSteps } from '../../common/files/steps.ts'
import { Observable, firstValueFrom } from 'rxjs'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { FilesError } from '../../common/ports/files.ts'
import { LogReader } from './log-reader.ts'
import type { SavedSnapshot } from '../consensus/log/saved-state.ts'
import { checkFormat } from './open-log.ts'
import { crc32 } from 'node:zlib'
import { isFolderLocked } from '../../common/files/folder-lock.ts'
import { type EntryBlock, type Index, lastIndexOf } from '../consensus/raft/raft-log.ts'
import { nodeFiles } from '../../common/files/node-files.ts'
import { readBlocks } from './format/read-blocks.ts'
import { SEGMENT_BYTES, segmentsOf } from './segments.ts'

const READ_BYTES = 1_048_576

/** What a folder contains. */
export interface FolderContent {
  readonly path: string
  readonly identity: SavedIdentity
  readonly snapshot: SavedSnapshot | undefined
  readonly recovered: FolderVerdict
  readonly isSnapshotDamaged: boolean
  /** Yields the entries after the snapshot, and fails if a replica has started meanwhile. */
  blocks(): AsyncGenerator<EntryBlock>
}

/** Verifies the files that a start would read. @throws ClusterError `STORAGE_…` */
export async function readFolder(path: string): Promise<FolderContent> {
  const files = nodeFiles(path, { isReadOnly: true })
  const fail = (error: FilesError): never => {
    if (error instanceof ClusterError) throw error
    if (error.code === 'LOCKED') throw new ClusterError('STORAGE_LOCKED', error.message)
    throw new ClusterError('STORAGE_FAILED', `cannot read ${path} (${error.message})`, {
      cause: error,
    })
  }
  const run = <T>(steps: Steps<T>): Promise<T> =>
    firstValueFrom(
      new Observable<T>((to) =>
        runSteps(
          steps,
          (value) => to.next(value),
          (error) => to.error(error),
        ),
      ),
    ).catch(fail)
  const reader = new LogReader(files)
  const read = <T>(steps: Steps<T>): Promise<T> => run(steps).finally(() => run(reader.close()))
  const inUse = new ClusterError(
    'STORAGE_LOCKED',
    `a running replica is using ${path}: stop it first`,
  )
  const corrupt = (problem: string): ClusterError =>
    new ClusterError('STORAGE_CORRUPT', `${path} ${problem}`)

  const names = await run(call<readonly string[]>((done) => files.list(done)))
  if (await isFolderLocked(path).catch(fail)) throw inUse
  if (!names.includes(IDENTITY_FILE))
    throw corrupt('has no "identity" file: check that it is a replica\'s folder')
  const found = await run(readIdentity(files, crc32))
  if (found === undefined) {
    throw corrupt('has a damaged identity file: use a different folder, or a backup')
  }
  const identity = checkFormat(found)
  if (segmentsOf(names).end === 0)
    throw corrupt('is missing its log: use a different folder, or a backup')
  const format = { checksum: crc32, logId: identity.logId }
  const folder = { files, checksum: crc32, reader, segmentBytes: SEGMENT_BYTES }
  const recovered = await read(judgeFolder(folder, names, identity, 0))
  const { snapshot } = recovered

  async function* blocks(): AsyncGenerator<EntryBlock> {
    let next: Index = (snapshot?.last.index ?? 0) + 1
    while (next <= recovered.log.last.index) {
      const some = await read(reader.run(readBlocks(recovered.index, next, READ_BYTES, format)))
      if (some.length === 0)
        throw corrupt(`changed or became unreadable while entry ${next} was being read`)
      for (const block of some) {
        // Skip truncated entries, which stay in the file if nothing was appended after the
        // truncation.
        if (block.first <= recovered.log.last.index) yield block
        next = lastIndexOf(block) + 1
      }
    }
    // Every start rewrites the identity file, so a change means that a replica has started.
    if (JSON.stringify(await run(readIdentity(files, crc32))) !== JSON.stringify(identity))
      throw inUse
  }
  return {
    path,
    identity,
    snapshot,
    recovered,
    isSnapshotDamaged: names.includes(SNAPSHOT_FILE) && snapshot === undefined,
    blocks,
  }
}
