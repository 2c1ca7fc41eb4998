/**
 * The lines of a store's backup: a header, then one line per key.
 *
 *     {"version":2,"group":"orders","founding":7301,"revision":42,"keys":2,"sha256":"9f2c…"}
 *     {"key":"a","value":{"state":"new"}}
 *     {"key":"b","expiresAtMs":1798761600000,"value":true}
 *
 * Version 1 has neither `founding` nor `expiresAtMs`. The header in a backup of 0.2.0 also lacks
 * `version` and `sha256`.
 */
import { FLOOR_MAX, type Revision } from '../store/state/store-command.ts'
import { type Fields, isCount, isObject } from '../../common/base/fields.ts'
import { fromJson, isTooDeep, toJson } from '../../common/codec/json-message.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import { createHash } from 'node:crypto'
import { inexactNumber } from '../../common/base/exact-json.ts'
import { jsonLine } from '../../common/base/escape-text.ts'

const VERSION = 2
/** The maximum length of a header, without the group's name. */
const HEADER_CHARACTERS = 176
const USUAL_START = /^\{"key":"([^"\\\p{Cc}]*)",(?:"expiresAtMs":([1-9]\d*),)?"value":/u
const HEADER_FIELDS = ['version', 'group', 'founding', 'revision', 'keys', 'sha256']

/** A summary of a store backup. */
export interface BackupSummary {
  readonly group: string
  /** The store revision that the backup captures. */
  readonly revision: Revision
  readonly keys: number
  /**
   * How many keys a new backup has left out: those of `lease()` and locks, and expiring keys whose
   * time it could not read. Absent if there are none.
   */
  readonly leasedKeys?: number | undefined
}

/** The first line of a backup. */
export interface BackupHeader extends BackupSummary {
  /** Tells groups of the same name apart. See `origin.ts`. */
  readonly founding?: number | undefined
  readonly sha256?: string | undefined
}

/** A key's line. `expiresAtMs` is a Unix time, and is absent for a permanent key. */
export interface KeyLine {
  readonly key: string
  readonly expiresAtMs?: number | undefined
  readonly value: unknown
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

  finish({ group, founding, revision, keys }: BackupHeader): string {
    const summary = [group, revision, keys, ...(founding === undefined ? [] : [founding])]
    return this.#hash.update(JSON.stringify(summary)).digest('hex')
  }
}

/**
 * Returns the header line, padded to a length that depends only on the group. It can therefore be
 * overwritten in place once the checksum is known.
 */
export function headerLine({ group, founding, revision, keys, sha256 = '' }: BackupHeader): string {
  const line = jsonLine({ version: VERSION, group, founding, revision, keys, sha256 })
  return `${line.padEnd(jsonLine(group).length + HEADER_CHARACTERS)}\n`
}

/** Returns the line of one key. */
export function keyLine({ key, expiresAtMs, value }: KeyLine): string {
  return `${jsonLine({ key, expiresAtMs, value: toJson(value) })}\n`
}

/** @throws ClusterError `BACKUP_INVALID` */
export function parseHeader(line: string): BackupHeader {
  const fields = parseObject(line, 'the header of a backup')
  const { version, group, founding, revision, keys, sha256 } = fields
  if (isCount(version) && version > VERSION && typeof group === 'string') {
    const advice = 'restore it with the release that wrote it'
    throw invalidBackup(
      `the backup has format version ${version}, but this release reads only up to ` +
        `version ${VERSION}: ${advice}`,
    )
  }
  if (typeof group !== 'string' || !isCount(revision) || !isCount(keys)) {
    throw invalidBackup('expected the header of a backup, with "group", "revision" and "keys"')
  }
  checkFields(fields, HEADER_FIELDS)
  if (revision >= FLOOR_MAX) throw invalidBackup(`expected a revision below ${FLOOR_MAX}`)
  if (founding !== undefined && !isCount(founding))
    throw invalidBackup('expected a number in "founding"')
  const header = { group, founding, revision, keys }
  if (version === undefined && sha256 === undefined) return header
  if ((version === 1 || version === VERSION) && typeof sha256 === 'string')
    return { ...header, sha256 }
  throw invalidBackup(`expected both "version": ${VERSION} and "sha256", or neither`)
}

/** @throws ClusterError `BACKUP_INVALID` */
export function parseKey(line: string): KeyLine {
  const fields = parseUsualKey(line) ?? parseObject(line, 'a key with its value')
  const { key, expiresAtMs, value } = fields
  if (typeof key !== 'string') throw invalidBackup('expected a string in "key"')
  if (expiresAtMs !== undefined && !isCount(expiresAtMs)) {
    throw invalidBackup('expected whole milliseconds since 1970 in "expiresAtMs"')
  }
  if (value === undefined) throw invalidBackup('"value" is missing')
  if (isTooDeep(value)) throw invalidBackup('"value" is nested too deeply')
  checkFields(fields, ['key', 'expiresAtMs', 'value'])
  return { key, expiresAtMs, value: fromJson(value) }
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
    return isExact ? { key: match[1], expiresAtMs: match[2] && Number(match[2]), value } : undefined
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
