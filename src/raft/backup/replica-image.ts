/**
 * A replica image: the saved state of a group, independent of any replica. Its file is a snapshot
 * (see `snapshot-bytes.ts`) whose first part is a label: a zero byte, then JSON with the file's
 * version and the group.
 */
import { originOf } from '../consensus/raft/origin.ts'
import { protectFormer } from './former-backup.ts'
import {
  SnapshotDecoder,
  SnapshotEncoder,
  type SnapshotHead,
} from '../consensus/log/snapshot-bytes.ts'
import { chunksOf, writeAtomically } from './safe-files.ts'
import type { FileHandle } from 'node:fs/promises'
import { crc32 } from 'node:zlib'
import { invalidBackup } from './backup-format.ts'

const VERSION = 1
const LABEL = 0
const WRITE_BYTES = 256 * 1024

/** A snapshot whose parts can be read once. */
export interface ReplicaImage extends Omit<SnapshotHead, 'id'> {
  readonly group: string
  readonly parts: AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

/** Yields the bytes of a snapshot, in chunks that are large enough for an efficient write. */
export async function* snapshotBytes(
  head: SnapshotHead,
  ...sources: ReplicaImage['parts'][]
): AsyncGenerator<Uint8Array> {
  const encoder = new SnapshotEncoder(crc32)
  const pieces = [encoder.head(head)]
  let bytes = 0
  for (const parts of sources) {
    for await (const part of parts) {
      pieces.push(...encoder.part(part))
      if ((bytes += part.length) < WRITE_BYTES) continue
      yield Buffer.concat(pieces.splice(0))
      bytes = 0
    }
  }
  yield Buffer.concat([...pieces, encoder.end()])
}

/** Writes an image to a file atomically, and returns the file's size. */
export function writeImage(path: string, { group, parts, ...head }: ReplicaImage): Promise<number> {
  const label = Buffer.from(
    String.fromCharCode(LABEL) + JSON.stringify({ version: VERSION, group }),
  )
  const { last, membership } = head
  const mark = { group, revision: last.index, origin: originOf(membership, membership.founding) }
  const write = async (file: FileHandle): Promise<number> => {
    for await (const bytes of snapshotBytes({ ...head, id: 1 }, [label], parts))
      await file.writeFile(bytes)
    return (await file.stat()).size
  }
  return writeAtomically(path, write, (real) => protectFormer(real, mark))
}

/**
 * Verifies an image file and returns its head. A copy of a replica's own snapshot has no label, so
 * its `group` is undefined.
 */
export async function verifyImage(
  file: FileHandle,
  path: string,
): Promise<SnapshotHead & { readonly group: string | undefined }> {
  const decoder = new SnapshotDecoder(crc32)
  let label: { readonly version: number; readonly group?: string } = { version: VERSION }
  for await (const part of allParts(file, path, decoder)) {
    if (part[0] === LABEL) label = JSON.parse(Buffer.from(part).toString('utf8', 1)) as typeof label
  }
  if (label.version > VERSION) {
    throw invalidBackup(
      `${path} has format version ${label.version}, but this release reads only version ${VERSION}`,
    )
  }
  return { ...(decoder.head as SnapshotHead), group: label.group }
}

/** Yields the parts that a replica loads, which are all except the label. */
export async function* imageParts(file: FileHandle, path: string): AsyncGenerator<Uint8Array> {
  for await (const part of allParts(file, path, new SnapshotDecoder(crc32))) {
    if (part[0] !== LABEL) yield part
  }
}

async function* allParts(
  file: FileHandle,
  path: string,
  decoder: SnapshotDecoder,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunksOf(file)) {
    yield* decoder.push(chunk)
    if (decoder.isDamaged) break
  }
  if (decoder.head === undefined) throw invalidBackup(`${path} was not written by backupReplica`)
  if (decoder.isDamaged) throw invalidBackup(`${path} does not match its checksums: it is damaged`)
  if (!decoder.isWhole) throw invalidBackup(`${path} is truncated`)
}
