/** The line of JSON that gives the format and the owner of a durable state or log. */
import type { Fields } from '../base/fields.ts'
import { ClusterError } from '../model/cluster-error.ts'
import type { Pid } from '../model/pid.ts'
import type { Files } from '../ports/files.ts'

const FORMAT = 1

/** Whose data a file holds. */
export interface FileOwner {
  /** Undefined for a hand-made mailbox. */
  readonly cluster: string | undefined
  readonly pid: Pid
  readonly name: string
}

/** Where a state or a log is kept, and for whom. */
export interface FilePlace {
  readonly kind: 'state' | 'log'
  readonly owner: FileOwner
  readonly files: Files
  readonly file: string
  /** Stands in messages. */
  readonly path: string
}

/** Returns the line with one further field. @param json the value of that field */
export function headOf({ owner }: FilePlace, field: string, json: string): string {
  return `${JSON.stringify({ format: FORMAT, ...owner }).slice(0, -1)},"${field}":${json}}`
}

/**
 * Returns the fields of a line; undefined if it is no head.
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

/** @throws ClusterError `STORAGE_FOREIGN` */
export function checkOwner({ kind, owner, path }: FilePlace, head: Fields): void {
  const found = head as unknown as FileOwner
  const isOwnCluster = (found.cluster ?? owner.cluster) === (owner.cluster ?? found.cluster)
  if (isOwnCluster && found.pid === owner.pid && found.name === owner.name) return
  const owners = `holds ${describeOwner(kind, found)}, not ${describeOwner(kind, owner)}`
  throw new ClusterError('STORAGE_FOREIGN', `${path} ${owners}: give each node its own folder`)
}

/** Returns the error for a file that cannot be trusted. */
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
