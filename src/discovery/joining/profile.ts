/** What two joining nodes tell each other in a question and its answer, so that clusters stay apart. */
import { formatEndpoint } from '../../common/model/endpoint.ts'
import type { JoinSettings } from './join-options.ts'
import { SearchingResolver, isShortName } from '../search-domains.ts'

const SOURCES_MAX = 32

/** How a node has come by an address that neither `dns` nor `seeds` lists. */
export type Lead =
  | { readonly lead: 'scanned' }
  /** `incarnation` is that of the peer which was there. */
  | { readonly lead: 'remembered'; readonly incarnation?: string | undefined }

/** A node's account of itself. A node of 0.4.0 gives none. */
export interface Profile {
  /** The node's DNS name and seeds. A node without either has its first port instead. */
  readonly sources: readonly string[]
  readonly dns?: string | undefined
  readonly port: number
  /** The node's host name, for operators. Releases before 0.6.0 give none. */
  readonly host?: string | undefined
  readonly hasJoined: boolean
  /** In a question: the fields of a `Lead`. */
  readonly lead?: string | undefined
  readonly incarnation?: string | undefined
  /** In an answer: whether the asker is a peer now, or belongs to another cluster. */
  readonly verdict?: 'peer' | 'apart' | undefined
  /** In an answer: the endpoints whose processes have lately said goodbye. */
  readonly left?: readonly string[] | undefined
}

/** Returns the part of a profile that follows from the options. */
export function profileOf(settings: JoinSettings): Omit<Profile, 'hasJoined'> {
  const { resolver, seeds, port } = settings
  // One short name stands for another cluster in each namespace.
  const isSearched = resolver instanceof SearchingResolver && isShortName(settings.dns ?? '')
  const forms = isSearched && resolver.forms.length > 0 ? resolver.forms : [settings.dns]
  const names = forms.flatMap((name) => name?.toLowerCase().replace(/\.$/, '') ?? [])
  // A form that may be a stranger's says nothing about which clusters have met.
  const dns = isSearched && resolver.proven === undefined ? undefined : names[0]
  const listed = [...names, ...seeds.map(formatEndpoint).sort()]
  const sources = listed.length > 0 ? listed.slice(0, SOURCES_MAX) : [`port ${port} of its host`]
  return { sources, dns, port }
}

/** Returns undefined for a text that is no profile. Unknown fields are left to later releases. */
export function parseProfile(text: string | undefined): Profile | undefined {
  try {
    const profile = JSON.parse(text ?? '{}') as Profile
    const { sources, dns = '', host = '', left = [], port } = profile
    const hasTexts =
      Array.isArray(sources) &&
      Array.isArray(left) &&
      [...sources, ...left, dns, host].every((one) => typeof one === 'string')
    return hasTexts && Number.isInteger(port) ? profile : undefined
  } catch {
    return undefined
  }
}

/** Returns whether the asker has come upon a node of another cluster with the same name and secret. */
export function isApart(
  asker: Profile,
  own: Omit<Profile, 'hasJoined'>,
  incarnation: string,
): boolean {
  if (asker.lead === 'scanned') return asker.port !== own.port
  if (asker.lead !== 'remembered' || asker.incarnation === incarnation) return false
  return !asker.sources.some((source) => own.sources.includes(source))
}

/** Says why a node that has answered is not joined. */
export function describeApart(
  lead: Lead | undefined,
  own: Pick<Profile, 'port'>,
  other: Profile,
): string {
  if (lead?.lead === 'scanned') {
    const advice = 'to keep two clusters on one host, give them different names and port ranges'
    return `its first port is ${other.port}, not ${own.port}: ${advice}`
  }
  const source = JSON.stringify(other.sources[0])
  return `the address has passed to a process that finds its members by ${source}`
}
