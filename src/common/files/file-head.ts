/**
 * Writes and parses the *head* of a durable state or log: a line of JSON with the file's format and
 * owner.
 */
import type { Fields } from '../base/fields.ts'
import { ClusterError } from '../model/cluster-error.ts'
import type { Pid } from '../model/pid.ts'
import type { Files } from '../ports/files.ts'

const FORMAT = 1

/** Identifies the node, and the state or log, that a file belongs to. */
export interface FileOwner {
  /** The cluster's name, or undefined if `servicesOf` finds no node for the mailbox. */
  readonly cluster: string | undefined
  readonly pid: Pid
  readonly name: string
}

/** The location and the owner of a state or log file. */
export interface FilePlace {
  readonly kind: 'state' | 'log'
  readonly owner: FileOwner
  readonly files: Files
  readonly file: string
  /** The file's path, as shown in error messages. */
  readonly path: string
}

/**
 * Returns a head line with the format, the owner, and one additional field.
 * @param json the value of that field, as JSON
 */
export function headOf({ owner }: FilePlace, field: string, json: string): string {
  return `${JSON.stringify({ format: FORMAT, ...owner }).slice(0, -1)},"${field}":${json}}`
}

/**
 * Parses a head line. Returns undefined if the line is not a valid head.
 *
 * @throws ClusterError `STORAGE_VERSION`
 */
export function parseHead({ path }: FilePlace, line: string | undefined): Fields | undefined {
  const head = line === undefined ? undefined : parseObject(line)
  if (typeof head?.['format'] === 'number' && head['format'] > FORMAT) {
    const formats = `has format ${head['format']}, but this release only reads formats up to ${FORMAT}`
    throw new ClusterError('STORAGE_VERSION', `${path} ${formats}: upgrade rx-cluster`)
  }
  return head?.['format'] === FORMAT ? head : undefined
}

/**
 * Checks that a file belongs to this node.
 * @throws ClusterError `STORAGE_FOREIGN`
 */
export function checkOwner({ kind, owner, path }: FilePlace, head: Fields): void {
  const found = head as unknown as FileOwner
  const isOwnCluster = (found.cluster ?? owner.cluster) === (owner.cluster ?? found.cluster)
  if (isOwnCluster && found.pid === owner.pid && found.name === owner.name) return
  const owners = `holds ${describeOwner(kind, found)}, not ${describeOwner(kind, owner)}`
  throw new ClusterError('STORAGE_FOREIGN', `${path} ${owners}: give each node its own folder`)
}

/** Returns the `STORAGE_CORRUPT` error for a damaged file. */
export function damagedFile({ kind, path }: FilePlace, problem: string): ClusterError {
  const advice =
    `without this ${kind} the node may contradict its earlier votes or promises, so replace ` +
    'the node with one that has a new pid'
  const message = `${path} is damaged or is not a ${kind} file (${problem}): ${advice}`
  return new ClusterError('STORAGE_CORRUPT', message)
}

function parseObject(line: string): Fields | undefined {
  try {
    return Object(JSON.parse(line)) as Fields
  } catch {
    // The caller reports the file as damaged.
    return undefined
  }
}

function describeOwner(kind: string, { cluster, pid, name }: FileOwner): string {
  const where = cluster === undefined ? '' : ` in the cluster "${cluster}"`
  return `the ${kind} "${name}" of node ${pid}${where}`
}
