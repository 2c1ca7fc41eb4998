/**
 * The lines of a store's backup: a header, then one line per key.
 *
 *     {"version":1,"group":"orders","revision":42,"keys":1,"sha256":"9f2c…"}
 *     {"key":"a","value":{"state":"new"}}
 *
 * The header in a backup of 0.2.0 has neither `version` nor `sha256`.
 */
import { FLOOR_MAX, type Revision } from '../store/state/store-command.ts'
import { type Fields, isCount, isObject } from '../../common/base/fields.ts'
import { fromJson, isTooDeep, toJson } from '../../common/codec/json-message.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { createHash } from 'node:crypto'
import { inexactNumber } from '../../common/base/exact-json.ts'
import { jsonLine } from '../../common/base/escape-text.ts'

const VERSION = 1
const USUAL_START = /^\{"key":"([^"\\\p{Cc}]*)","value":/u
const HEADER_FIELDS = ['version', 'group', 'revision', 'keys', 'sha256']

/** A summary of a store backup. */
export interface BackupSummary {
  readonly group: string
  /** The store revision that the backup captures. */
  readonly revision: Revision
  readonly keys: number
  /** How many leased or expiring keys a new backup has left out. Absent if there are none. */
  readonly leasedKeys?: number | undefined
}

/** The first line of a backup. */
export interface BackupHeader extends BackupSummary {
  readonly sha256: string | undefined
}

/**
 * The checksum of a backup, over the key lines and then the summary. It does not depend on the
 * file's line endings.
 */
export class BackupChecksum {
  readonly #hash = createHash('sha256')

  /** @param lines zero or more lines, each ending with LF */
  add(lines: string): void {
    this.#hash.update(lines)
  }

  finish({ group, revision, keys }: BackupSummary): string {
    return this.#hash.update(JSON.stringify([group, revision, keys])).digest('hex')
  }
}

/**
 * Returns the header line, padded to a length that depends only on the group. It can therefore be
 * overwritten in place once the checksum is known.
 */
export function headerLine({ group, revision, keys, sha256 = '' }: BackupHeader): string {
  const padding = ' '.repeat(16 + 10 + 64 - `${revision}${keys}${sha256}`.length)
  return `${jsonLine({ version: VERSION, group, revision, keys, sha256 })}${padding}\n`
}

/** Returns the line of one key. */
export function keyLine(key: string, value: unknown): string {
  return `${jsonLine({ key, value: toJson(value) })}\n`
}

/** @throws ClusterError `BACKUP_INVALID` */
export function parseHeader(line: string): BackupHeader {
  const fields = parseObject(line, 'the header of a backup')
  const { version, group, revision, keys, sha256 } = fields
  if (isCount(version) && version > VERSION && typeof group === 'string') {
    const advice = 'restore it with the release that wrote it'
    throw invalidBackup(
      `the backup has format version ${version}, but this release reads only version ` +
        `${VERSION}: ${advice}`,
    )
  }
  if (typeof group !== 'string' || !isCount(revision) || !isCount(keys)) {
    throw invalidBackup('expected the header of a backup, with "group", "revision" and "keys"')
  }
  checkFields(fields, HEADER_FIELDS)
  if (revision >= FLOOR_MAX) throw invalidBackup(`expected a revision below ${FLOOR_MAX}`)
  if (version === undefined && sha256 === undefined) return { group, revision, keys, sha256 }
  if (version === VERSION && typeof sha256 === 'string') return { group, revision, keys, sha256 }
  throw invalidBackup(`expected both "version": ${VERSION} and "sha256", or neither`)
}

/** @throws ClusterError `BACKUP_INVALID` */
export function parseKey(line: string): { readonly key: string; readonly value: unknown } {
  const fields = parseUsualKey(line) ?? parseObject(line, 'a key with its value')
  const { key, value } = fields
  if (typeof key !== 'string') throw invalidBackup('expected a string in "key"')
  if (value === undefined) throw invalidBackup('"value" is missing')
  if (isTooDeep(value)) throw invalidBackup('"value" is nested too deeply')
  checkFields(fields, ['key', 'value'])
  return { key, value: fromJson(value) }
}

/** Creates the error for a file that is not a valid backup. */
export function invalidBackup(problem: string): ClusterError {
  return new ClusterError('BACKUP_INVALID', problem)
}

/**
 * Parses an ordinary key line without passing the key to `JSON.parse`. That function interns short
 * strings, which costs seconds and tens of megabytes for a million keys.
 */
function parseUsualKey(line: string): Fields | undefined {
  const match = USUAL_START.exec(line)
  if (match === null || !line.endsWith('}')) return undefined
  const json = line.slice(match[0].length, -1)
  try {
    const value: unknown = JSON.parse(json)
    const isExact = typeof value === 'string' || inexactNumber(json) === undefined
    return isExact ? { key: match[1], value } : undefined
  } catch {
    // Fall back to `parseObject`, which reports the problem.
    return undefined
  }
}

function parseObject(line: string, expected: string): Fields {
  let value: unknown
  try {
    value = JSON.parse(line)
  } catch {
    // Omit the parser's message, because it would quote values that may be secret.
    throw invalidBackup(`expected ${expected}, but the line is truncated or is not JSON`)
  }
  if (!isObject(value)) throw invalidBackup(`expected ${expected}`)
  const problem = inexactNumber(line)
  if (problem !== undefined) throw invalidBackup(`${problem}: write it as {"$bigint":"<digits>"}`)
  return value
}

function checkFields(fields: Fields, known: readonly string[]): void {
  for (const name in fields) {
    if (!known.includes(name)) throw invalidBackup(`unknown field ${jsonLine(name.slice(0, 40))}`)
  }
}
