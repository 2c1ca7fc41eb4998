/** The function `recoverReplica`. */
import {
  A_BOOLEAN,
  A_STRING,
  checkArgument,
  checkOptions,
  invalidArgument,
  oneOf,
} from '../../common/model/check-arguments.ts'
import { type FolderContent, readFolder } from '../storage/read-folder.ts'
import { type FolderReport, reportOf } from './inspect-replica.ts'
import { NEW_GROUP_RULES, type NewGroupOptions, foundGroup } from './found-group.ts'
import { type ReplicaImage, imageParts, writeImage } from './replica-image.ts'
import { dirname, join, resolve, sep } from 'node:path'
import { isStoreImage, renewedStore, storeOf } from './store-image.ts'
import { open, realpath } from 'node:fs/promises'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { SNAPSHOT_FILE } from '../storage/snapshot-file.ts'
import { blockPart } from '../replication/state/applier.ts'
import { existsSync } from 'node:fs'
import { whenReleased } from '../../common/files/windows.ts'
import { type BackupSource, writeBackup } from './backup-file.ts'

const RULES = { acceptLoss: A_BOOLEAN, machine: oneOf('store', 'custom') }

/**
 * Options for `recoverReplica`. Set `to` to create a new group, or `backup` to write a backup file.
 */
export type RecoverOptions = (
  NewGroupOptions | { readonly backup: string; readonly force?: boolean | undefined }
) & {
  /** Recovers the readable part of a damaged folder instead of failing. */
  readonly acceptLoss?: boolean | undefined
  /**
   * Whether `openStore` or `openReplica` wrote the folder. Only needed if this cannot be detected
   * from the contents.
   */
  readonly machine?: 'store' | 'custom' | undefined
}

/** Describes the recovered folder and the output of the recovery. */
export interface RecoveryReport extends FolderReport {
  readonly machine: 'store' | 'custom'
  /** The paths of the new folders, or the path of the backup file. */
  readonly written: readonly string[]
  /**
   * How many keys of a store were left out: those of `lease()` and locks, and expiring keys that
   * were written below store version 4. Absent if there are none.
   */
  readonly leasedKeys?: number | undefined
}

/**
 * Creates a new group or a backup from the folder of one stopped replica, after the majority has
 * been permanently lost. The source folder is not modified. Stop all members of the old group
 * first.
 *
 * ```ts usage
 * const { written, uncertain } = await recoverReplica('data/3', { to: 'recovered' })
 * ```
 *
 * Every entry in the folder is kept, including the `uncertain` ones. Writes that never reached this
 * replica are lost. Indexes, revisions and tokens resume from a value above the current Unix time
 * in microseconds. A store loses its locks and the keys of `lease()`. Keys with `ttlMs` keep the
 * time that they had left. For any other state machine, the new replicas replay the snapshot and
 * the log.
 *
 * Keys keep their revisions. For a custom machine, replayed commands keep their indexes, terms and
 * versions, and do not appear in `applied`.
 *
 * Recovering a store loads it into the memory of the calling process.
 *
 * @throws ClusterError `STORAGE_CORRUPT` if the folder is damaged, `RESTORE_FAILED` if it is empty
 *   or a new folder already exists, or any error that `inspectReplica` throws
 */
export async function recoverReplica(
  folder: string,
  options: RecoverOptions,
): Promise<RecoveryReport> {
  checkArgument('recoverReplica', 'folder', folder, A_STRING)
  checkOptions(
    'recoverReplica',
    options,
    'backup' in Object(options)
      ? { required: { backup: A_STRING }, optional: { ...RULES, force: A_BOOLEAN } }
      : { required: { to: A_STRING }, optional: { ...RULES, ...NEW_GROUP_RULES } },
  )
  const content = await readFolder(folder)
  await checkOutside(folder, 'to' in options ? options.to : options.backup)
  const report = reportOf(content)
  const problems = report.problems.join('; ')
  if (report.last.index === 0) {
    throw new ClusterError(
      'RESTORE_FAILED',
      `${folder} has nothing to recover: ${problems || 'its log is empty'}`,
    )
  }
  if (problems !== '' && options.acceptLoss !== true) {
    const advice =
      "recover from another replica's folder, or keep what is readable with --accept-loss " +
      '(acceptLoss: true)'
    throw new ClusterError('STORAGE_CORRUPT', `${folder} is damaged (${problems}): ${advice}`)
  }
  const machine = await machineOf(content, options.machine)
  const image = imageOf(content)
  const { state, leasedKeys } = machine === 'store' ? await storeOf(image) : {}
  const result = { ...report, machine, ...(leasedKeys ? { leasedKeys } : {}) }
  if ('to' in options) {
    const written = await foundGroup(state ? renewedStore(image, state) : image, options)
    return { ...result, written }
  }
  if (state === undefined) await writeImage(options.backup, image)
  else {
    const { sorted, revision, leases } = state
    const source: BackupSource = {
      group: image.group,
      pages: [{ records: [...sorted.from('')], revision, founding: image.membership.founding }],
      remainingMsOf: async (some) => some.map((lease) => leases.remainingMs(lease)),
    }
    await writeBackup(options.backup, source, { force: options.force })
  }
  return { ...result, written: [options.backup] }
}

async function machineOf(
  content: FolderContent,
  given: RecoverOptions['machine'],
): Promise<RecoveryReport['machine']> {
  if (given === 'custom') return given
  const isStore = await isStoreImage(imageOf(content))
  if (given === undefined && isStore !== undefined) return isStore ? 'store' : 'custom'
  if (given === 'store' && isStore !== false) return given
  const problem =
    given === undefined
      ? `cannot tell whether ${content.path} holds a store: pass --machine store or --machine custom`
      : `${content.path} does not hold a store`
  throw new ClusterError('RESTORE_FAILED', problem)
}

function imageOf({ path, identity, snapshot, recovered, blocks }: FolderContent): ReplicaImage {
  async function* parts(): AsyncGenerator<Uint8Array> {
    if (snapshot !== undefined) {
      // An empty block sets the state machine's version. Emit it before the snapshot, and again
      // afterwards, because log entries inside the snapshot may change the version.
      const marker = blockPart({
        term: 0,
        first: 0,
        count: 0,
        bytes: new Uint8Array(),
        membership: snapshot.membership,
      })
      const name = join(path, SNAPSHOT_FILE)
      yield marker
      const file = await whenReleased(() => open(name))
      try {
        yield* imageParts(file, name)
      } finally {
        await file.close()
      }
      yield marker
    }
    for await (const block of blocks()) yield blockPart(block)
  }
  const { last, membership } = recovered.log
  return { group: identity.group, last, membership, parts: parts() }
}

async function checkOutside(folder: string, target: string): Promise<void> {
  let existing = resolve(target)
  // Find the nearest existing ancestor. Stop at the root, because on Windows the drive itself may
  // be missing.
  while (!existsSync(existing) && existing !== dirname(existing)) existing = dirname(existing)
  // Keep the path as it is if it cannot be resolved, as for a pipe.
  const real = await realpath(existing).catch(() => existing)
  if ((real + sep).startsWith((await realpath(folder)) + sep)) {
    throw invalidArgument('recoverReplica', [`${target}: expected a path outside ${folder}`])
  }
}
