/** Verifies a store's backup, and then reads it again for each kind of key. */
import type { FileHandle } from 'node:fs/promises'
import { systemDate } from '../../common/runtime/system.ts'
import { MARKER_PREFIX } from '../store/client/update-once/marker-value.ts'
import { SAVED_KEY_BYTES } from '../store/server/restore-room.ts'
import { type SavedKey, readBackup } from './backup-file.ts'
import { type BackupHeader, invalidBackup } from './backup-format.ts'
import type { StoreLink } from './store-link.ts'

const BATCH = { keys: 2_000, bytes: 256 * 1024 }
/** A batch also ends after this many lines, so that a restore is never silent for long. */
const BATCH_LINES = 100_000
/** The bytes that a key or a command needs in addition to its content. */
const OVERHEAD_BYTES = 64

/** The kinds of key. A marker records a request of `updateOnce`, and expires too. */
export type KeyKind = 'permanent' | 'marker' | 'expiring' | 'expired'

/** A backup that was verified. */
export interface VerifiedBackup {
  readonly file: FileHandle
  readonly path: string
  readonly header: BackupHeader
  /** When the verification began. The keys that had expired by then are not restored. */
  readonly atMs: number
  readonly counts: Readonly<Record<KeyKind, number>>
  /** The estimated size of the keys to restore in a snapshot. */
  readonly bytes: number
  /** The latest `expiresAtMs`, or 0. */
  readonly lastExpiryMs: number
  /** The size of the command that writes the largest expiring key. */
  readonly commandBytes: number
}

/** @throws ClusterError `BACKUP_INVALID` */
export async function verifyBackup(
  link: StoreLink,
  file: FileHandle,
  path: string,
): Promise<VerifiedBackup> {
  const atMs = systemDate().getTime()
  const counts = { permanent: 0, marker: 0, expiring: 0, expired: 0 }
  let [keys, bytes, lastExpiryMs, commandBytes] = [0, 0, 0, 0]
  const header = await readBackup(file, path, (saved, { keys: total }) => {
    const kind = kindOf(saved, atMs)
    counts[kind]++
    if (kind !== 'expired') bytes += SAVED_KEY_BYTES + saved.key.length + saved.data.length
    if (kind === 'marker' || kind === 'expiring') {
      lastExpiryMs = Math.max(lastExpiryMs, saved.expiresAtMs ?? 0)
      commandBytes = Math.max(commandBytes, sizeOf(saved) + OVERHEAD_BYTES)
    }
    if (++keys % BATCH.keys === 0 || keys === total)
      link.report({ phase: 'verifying', keys, total })
  })
  return { file, path, header, atMs, counts, bytes, lastExpiryMs, commandBytes }
}

/**
 * Passes the keys of one kind to `send` in batches, and reads the next batch while one is in
 * flight. A batch may be empty.
 */
export async function sendBatches(
  { file, path, header, atMs, counts }: VerifiedBackup,
  kind: KeyKind,
  commandBytesMax: number,
  send: (batch: readonly SavedKey[]) => Promise<unknown>,
): Promise<void> {
  if (counts[kind] === 0) return
  const bytesMax = Math.min(BATCH.bytes, commandBytesMax - OVERHEAD_BYTES)
  let batch: SavedKey[] = []
  let [bytes, lines] = [0, 0]
  let sent: Promise<unknown> = Promise.resolve()
  const flush = async (full: readonly SavedKey[]): Promise<void> => {
    await sent
    sent = send(full)
    // Avoid an unhandled rejection. The next flush reports the failure.
    sent.catch(() => undefined)
  }
  const again = await readBackup(file, path, (saved) => {
    const isWanted = kindOf(saved, atMs) === kind
    const size = isWanted ? sizeOf(saved) : 0
    const isFull = batch.length === BATCH.keys || bytes + size > bytesMax
    const full = isFull || ++lines === BATCH_LINES ? batch : undefined
    if (full !== undefined) [batch, bytes, lines] = [[], 0, 0]
    if (isWanted) batch.push(saved)
    bytes += size
    return full && flush(full)
  })
  if (JSON.stringify(again) !== JSON.stringify(header))
    throw invalidBackup(`${path} has changed since it was verified`)
  await flush(batch)
  await sent
}

function sizeOf({ key, data }: SavedKey): number {
  return Buffer.byteLength(key) + data.length + OVERHEAD_BYTES
}

function kindOf({ key, expiresAtMs }: SavedKey, nowMs: number): KeyKind {
  if (expiresAtMs === undefined) return 'permanent'
  if (expiresAtMs <= nowMs) return 'expired'
  return key.startsWith(MARKER_PREFIX) ? 'marker' : 'expiring'
}
