/**
 * Display names of nodes. If `joinCluster` gave a node a hashed or random pid, the node is shown by
 * its host.
 */
import { type VNode, createContext } from 'preact'
import { useContext } from 'preact/hooks'
import { labelOf, namingBy, plural, ranges, some } from '../../problems/format.ts'

export const HostNames = createContext<ReadonlyMap<number, string>>(new Map())

export interface Names {
  readonly label: (pid: number) => string
  /** Formats ascending pids for a table cell. */
  readonly list: (pids: readonly number[]) => string
  /** Formats pids for a narrow cell. With host names, it shows only a count. */
  readonly brief: (pids: readonly number[]) => string
}

export function useNames(): Names {
  const hosts = useContext(HostNames)
  return {
    label: (pid) => labelOf(pid, hosts.get(pid)),
    brief: (pids) => (hosts.size === 0 ? ranges(pids) : plural(pids.length, 'node')),
    list: (pids) =>
      // Prefix "nodes", or the pids of one machine's instances would look like a port range.
      hosts.size === 0 && pids.length > 0
        ? namingBy()(...pids)
        : some(pids.map((pid) => hosts.get(pid) ?? `${pid}`).sort()),
  }
}

/** @param props `prefix` is shown before a pid that has no host name */
export function NodeName({ pid, prefix = '' }: Readonly<{ pid: number; prefix?: string }>): VNode {
  const host = useContext(HostNames).get(pid)
  return (
    <span>
      <span class="word">{host ?? `${prefix}${pid}`}</span>{' '}
      {host && <small class="word muted">{pid}</small>}
    </span>
  )
}
