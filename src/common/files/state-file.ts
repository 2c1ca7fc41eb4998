/**
 * The file of a durable state: its owner and its value as JSON, and the CRC-32 of that line.
 *
 *     {"format":1,"cluster":"orders","pid":1,"name":"protocol","value":{"starts":2}}
 *     229c9d40
 */
import { crc32 } from 'node:zlib'
import { isTooDeep } from '../codec/json-message.ts'
import { parseCheckedLine, readCheckedLine, replaceCheckedLine } from './checked-file.ts'
import { type FilePlace, checkOwner, damagedFile, headOf, parseHead } from './file-head.ts'
import { type Steps, call } from './steps.ts'

/**
 * Returns the saved value as JSON; undefined if there is no file.
 *
 * @throws ClusterError `STORAGE_CORRUPT`, `STORAGE_VERSION`, `STORAGE_FOREIGN`
 */
export function* readState(place: FilePlace): Steps<string | undefined> {
  const { files, file } = place
  const names = yield* call<readonly string[]>((done) => files.list(done))
  if (!names.includes(file)) return undefined
  const line = yield* readCheckedLine(files, file, crc32)
  const head = parseHead(place, line)
  if (head === undefined || !('value' in head) || isTooDeep(head['value'])) {
    const problem =
      line === undefined ? 'its checksum is missing or wrong' : 'it has no valid value'
    throw damagedFile(place, problem)
  }
  checkOwner(place, head)
  // Sync the folder, because the previous process may have died between its rename and its sync.
  yield* call((done) => files.syncFolder(done))
  return JSON.stringify(head['value'])
}

/**
 * Extracts the JSON form of the value from a state file's bytes. Returns undefined if the checksum
 * is wrong.
 */
export function stateIn(bytes: Uint8Array): unknown {
  return JSON.parse(parseCheckedLine(bytes, crc32) ?? '{}').value
}

/** Replaces the saved value. @param json the value as JSON */
export function writeState(place: FilePlace, json: string): Steps<void> {
  return replaceCheckedLine(place.files, place.file, headOf(place, 'value', json), crc32)
}
