/**
 * The file of a durable state: its owner and its value as JSON, and the CRC-32 of that line.
 *
 *     {"format":1,"cluster":"orders","pid":1,"name":"protocol","value":{"starts":2}}
 *     229c9d40
 */
import { isTooDeep } from '../codec/json-message.ts'
import { crc32 } from 'node:zlib'
import { ClusterError } from '../model/cluster-error.ts'
import type { Pid } from '../model/pid.ts'
import type { Files } from '../ports/files.ts'
import { readCheckedLine, replaceCheckedLine } from './checked-file.ts'
import { type Steps, call } from './steps.ts'

const FORMAT = 1
/** Leaves room for the owner in a file that `readCheckedLine` reads whole. */
export const VALUE_BYTES_MAX = 1_000_000

/** Whose state a file holds. */
export interface StateOwner {
  /** Undefined for a hand-made mailbox. */
  readonly cluster: string | undefined
  readonly pid: Pid
  readonly name: string
}

/** Returns the name of the file. */
export function stateFileOf({ name }: Pick<StateOwner, 'name'>): string {
  return `${name}.state`
}

/**
 * Returns the saved value as JSON; undefined if there is no file.
 *
 * @param path stands in messages
 * @throws ClusterError `STORAGE_CORRUPT`, `STORAGE_VERSION`, `STORAGE_FOREIGN`
 */
export function* readState(
  files: Files,
  owner: StateOwner,
  path: string,
): Steps<string | undefined> {
  const names = yield* call<readonly string[]>((done) => files.list(done))
  if (!names.includes(stateFileOf(owner))) return undefined
  const line = yield* readCheckedLine(files, stateFileOf(owner), crc32)
  const saved = line === undefined ? undefined : parseObject(line)
  if (typeof saved?.['format'] === 'number' && saved['format'] > FORMAT) {
    const formats = `has format ${saved['format']}, but this release only reads formats up to ${FORMAT}`
    throw new ClusterError('STORAGE_VERSION', `${path} ${formats}: upgrade rx-cluster`)
  }
  if (saved?.['format'] !== FORMAT || !('value' in saved) || isTooDeep(saved['value'])) {
    const problem =
      line === undefined ? 'its checksum is missing or wrong' : 'it has no valid value'
    const advice =
      'without this state the node may contradict its earlier votes or promises, so replace ' +
      'the node with one that has a new pid'
    const message = `${path} is damaged or is not a state file (${problem}): ${advice}`
    throw new ClusterError('STORAGE_CORRUPT', message)
  }
  const found = saved as unknown as StateOwner
  const isOwnCluster = (found.cluster ?? owner.cluster) === (owner.cluster ?? found.cluster)
  if (!isOwnCluster || found.pid !== owner.pid || found.name !== owner.name) {
    const owners = `holds ${describeOwner(found)}, not ${describeOwner(owner)}`
    throw new ClusterError('STORAGE_FOREIGN', `${path} ${owners}: give each node its own folder`)
  }
  // The former process may have died between its rename and its sync.
  yield* call((done) => files.syncFolder(done))
  return JSON.stringify(saved['value'])
}

/** Replaces the saved value. @param json the value as JSON */
export function writeState(files: Files, owner: StateOwner, json: string): Steps<void> {
  const head = JSON.stringify({ format: FORMAT, ...owner }).slice(0, -1)
  return replaceCheckedLine(files, stateFileOf(owner), `${head},"value":${json}}`, crc32)
}

function parseObject(line: string): Readonly<Record<string, unknown>> | undefined {
  try {
    return Object(JSON.parse(line)) as Record<string, unknown>
  } catch {
    // The caller reports the file as damaged.
    return undefined
  }
}

function describeOwner({ cluster, pid, name }: StateOwner): string {
  const where = cluster === undefined ? '' : ` in the cluster "${cluster}"`
  return `the state "${name}" of node ${pid}${where}`
}
