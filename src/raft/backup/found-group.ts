/** Writes the folders of a new group that starts from a saved state. */
import { A_PID, A_STRING } from '../../common/model/check-arguments.ts'
import { Observable, Subject, firstValueFrom, merge } from 'rxjs'
import { type ReplicaImage, snapshotBytes } from './replica-image.ts'
import { fileError } from './safe-files.ts'
import { foundingMembership, recordOf } from '../consensus/raft/identity.ts'
import { mkdtemp, readdir, rename, rm } from 'node:fs/promises'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { LogPosition } from '../consensus/raft/raft-log.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { RecordedIdentity } from '../consensus/raft/membership.ts'
import type { SavedState } from '../consensus/log/saved-state.ts'
import type { Storage } from '../consensus/log/storage.ts'
import { floorAbove } from './clock-floor.ts'
import { createFolder, syncFolder } from '../../common/files/node-files.ts'
import { whenReleased } from '../../common/files/windows.ts'
import { fileStorage } from '../storage/file-storage.ts'
import { join, resolve } from 'node:path'
import { randomInt } from 'node:crypto'

/**
 * How far the new group's term jumps ahead. The old group cannot have had that many more terms, so
 * all of its messages are stale.
 */
const TERM_GAP = 1_000_000

/** Describes the new group that a restore or recovery creates. */
export interface NewGroupOptions {
  /** The directory in which to create one folder per member, named after the member's pid. */
  readonly to: string
  /** The pids of the new group's members. Default: the old group's voters. */
  readonly members?: readonly Pid[] | undefined
  /** The name of the new group. Default: the old group's name. */
  readonly group?: string | undefined
}

/** The validation rules for the options other than `to`. */
export const NEW_GROUP_RULES = {
  group: A_STRING,
  members: {
    expected: 'at least one pid, without duplicates',
    accepts: (value: unknown) =>
      Array.isArray(value) &&
      value.length > 0 &&
      new Set(value).size === value.length &&
      [...value].every((pid) => A_PID.accepts(pid)),
  },
}

/**
 * Creates one folder per member and returns their paths. The folders appear only when all of them
 * are complete.
 */
export async function foundGroup(
  image: ReplicaImage,
  { to, members = image.membership.voters, group = image.group }: NewGroupOptions,
): Promise<readonly string[]> {
  const names = members.map(String)
  try {
    await createFolder(resolve(to))
    const taken = (await readdir(to)).find((name) => names.includes(name))
    if (taken !== undefined) {
      throw new ClusterError(
        'RESTORE_FAILED',
        `${join(to, taken)} already exists: choose a different directory`,
      )
    }
    const partial = await mkdtemp(join(to, '.partial-'))
    const folders = members.map((pid) => new NewFolder(join(partial, `${pid}`), pid))
    try {
      await fill(folders, { ...image, group }).finally(() =>
        Promise.all(folders.map((one) => one.close())),
      )
      for (const name of names)
        await whenReleased(() => rename(join(partial, name), join(to, name)))
    } finally {
      await whenReleased(() => rm(partial, { recursive: true }))
    }
    await syncFolder(to)
  } catch (error) {
    throw fileError(`cannot write ${to}`, error)
  }
  return names.map((name) => join(to, name))
}

async function fill(folders: readonly NewFolder[], image: ReplicaImage): Promise<void> {
  const identities = new Map<Pid, RecordedIdentity>()
  for (const folder of folders) identities.set(folder.pid, await folder.open(image.group))
  const { version } = image.membership
  const id = randomInt(1, 2 ** 48)
  const membership = {
    ...foundingMembership(identities),
    ...(version === undefined ? {} : { version, founding: id }),
  }
  // Jump above the old group's indexes, because they serve as the tokens of `whileLeader` and as
  // the ids of leases and sessions.
  const last = {
    index: floorAbove(image.last.index),
    term: image.last.term + TERM_GAP,
  }
  for await (const bytes of snapshotBytes({ id, last, membership }, image.parts)) {
    await Promise.all(folders.map((folder) => folder.append(bytes)))
  }
  await Promise.all(folders.map((folder) => folder.finish(last)))
}

/** Fills a new folder through the same storage calls with which a replica installs a snapshot. */
class NewFolder {
  readonly pid: Pid
  readonly #path: string
  readonly #storage: Storage
  readonly #failed = new Subject<never>()
  #onWritten: (() => void) | undefined
  #offset = 0

  constructor(path: string, pid: Pid) {
    this.pid = pid
    this.#path = path
    this.#storage = fileStorage(path) as Storage
  }

  async open(group: string): Promise<RecordedIdentity> {
    const { identity } = await this.#call<SavedState>((opened) =>
      this.#storage.open({ group, pid: this.pid }, 0, {
        opened,
        written: () => this.#onWritten?.(),
        fullChanged: () => this.#failed.error(this.#error(this.#storage.missing)),
        failed: (error) =>
          this.#failed.error(this.#error(((error.cause ?? error) as Error).message)),
      }),
    )
    return recordOf(identity)
  }

  async append(bytes: Uint8Array): Promise<void> {
    if (!(await this.#call((done) => this.#storage.writeSnapshot(this.#offset, [bytes], done))))
      throw this.#error()
    this.#offset += bytes.length
  }

  async finish(last: LogPosition): Promise<void> {
    if (!(await this.#call((done) => this.#storage.finishSnapshot(done))))
      throw this.#error('the snapshot is not valid')
    await this.#call<void>((done) => {
      this.#onWritten = done
      this.#storage.write({
        ...{ number: 1, term: last.term, last, isRestart: true, blocks: [], previousTerm: 0 },
        ...{ votedFor: undefined, truncateFrom: undefined, recovering: undefined },
      })
    })
  }

  close(): Promise<void> {
    return firstValueFrom(new Observable<void>((to) => this.#storage.close(() => to.next())))
  }

  #call<T>(start: (done: (value: T) => void) => void): Promise<T> {
    return firstValueFrom(
      merge(this.#failed, new Observable<T>((to) => start((value) => to.next(value)))),
    )
  }

  #error(reason: string = 'the disk is full'): ClusterError {
    return new ClusterError('STORAGE_FAILED', `cannot write ${this.#path}: ${reason}`)
  }
}
