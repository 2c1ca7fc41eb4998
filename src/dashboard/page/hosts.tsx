/** The names of nodes. An instance is shown by its host, because its pid is only a hash. */
import { type VNode, createContext } from 'preact'
import { useContext } from 'preact/hooks'
import { labelOf, namingBy, plural, ranges, some } from '../../problems/format.ts'

export const HostNames = createContext<ReadonlyMap<number, string>>(new Map())

export interface Names {
  readonly label: (pid: number) => string
  /** Formats ascending pids for a cell of a table. */
  readonly list: (pids: readonly number[]) => string
  /** Counts instances instead, for a narrow cell. */
  readonly brief: (pids: readonly number[]) => string
}

export function useNames(): Names {
  const hosts = useContext(HostNames)
  return {
    label: (pid) => labelOf(pid, hosts.get(pid)),
    brief: (pids) => (hosts.size === 0 ? ranges(pids) : plural(pids.length, 'node')),
    list: (pids) =>
      // Without the noun, the pids of one machine's instances look like a range of ports.
      hosts.size === 0 && pids.length > 0
        ? namingBy()(...pids)
        : some(pids.map((pid) => hosts.get(pid) ?? `${pid}`).sort()),
  }
}

/** @param props `prefix` stands before a pid that has no host */
export function NodeName({ pid, prefix = '' }: Readonly<{ pid: number; prefix?: string }>): VNode {
  const host = useContext(HostNames).get(pid)
  return (
    <span>
      <span class="word">{host ?? `${prefix}${pid}`}</span>{' '}
      {host && <small class="word muted">{pid}</small>}
    </span>
  )
}
