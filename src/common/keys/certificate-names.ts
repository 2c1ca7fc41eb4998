/** Maps the subject alternative names of a certificate to pids. */
import { isPromise } from '../base/built-ins.ts'
import { describeValue } from '../base/describe-value.ts'
import { escapeText } from '../base/escape-text.ts'
import { toText } from '../base/thrown-text.ts'
import { type Pid, isPid } from '../model/pid.ts'
import type { TlsOptions } from '../model/tls.ts'

const DEFAULT_IDENTITY = 'urn:rx-cluster:{cluster}:{pid}'
const NUMBER = /\{pid\}|\{ordinal\}/
const NAMES_LISTED_MAX = 4

/**
 * Maps a certificate's names to pids. Returns an error text instead if the application's `identity`
 * function fails.
 */
export type Identify = (names: readonly string[]) => readonly Pid[] | string

/** Returns whether a text has exactly one `{pid}` or `{ordinal}`. */
export function isIdentityPattern(text: string): boolean {
  return text.split(NUMBER).length === 2
}

/** Replaces `{pid}` and `{ordinal}`. */
export function withPid(pattern: string, pid: Pid): string {
  return pattern.replaceAll('{pid}', String(pid)).replaceAll('{ordinal}', String(pid - 1))
}

/** Returns the certificate name that an identity pattern expects for a node. */
export function nameOfNode(cluster: string, pid: Pid, pattern = DEFAULT_IDENTITY): string {
  return withPid(withCluster(pattern, cluster), pid)
}

/** Creates the function that maps certificate names to pids, from the `tls.identity` setting. */
export function identifier(cluster: string, identity: TlsOptions['identity']): Identify {
  const pidOf = ruleOf(cluster, identity ?? DEFAULT_IDENTITY)
  return (names) => {
    try {
      const pids = names.map((name) => pidOf(name)).filter((pid) => pid !== undefined)
      // If the user's function is async by mistake, catch its rejection, which would crash the
      // process.
      for (const pid of pids) if (isPromise(pid)) pid.catch(() => undefined)
      if (pids.every(isPid)) return [...new Set(pids)]
      const found = describeValue(pids.find((pid) => !isPid(pid)))
      return `for which tls.identity returned ${found} instead of a pid`
    } catch (error) {
      return `for which tls.identity threw: ${toText(error)}`
    }
  }
}

/** Returns the URI and DNS names. Node.js quotes unusual names as JSON, with commas escaped. */
export function namesOf(subjectAltName = ''): readonly string[] {
  return subjectAltName.split(', ').flatMap((entry) => {
    const [, kind, text] = /^(URI|DNS):(.+)$/.exec(entry) ?? []
    if (text === undefined) return []
    const name = text.startsWith('"') ? (JSON.parse(text) as string) : text
    if (kind === 'URI') return [name]
    // Ignore a DNS name that looks like a URI, because it could bypass a CA's constraints on URIs.
    return name.includes(':') ? [] : [name.toLowerCase()]
  })
}

/** Formats a certificate's names for an error message. */
export function describeNames(names: readonly string[]): string {
  if (names.length === 0) return 'a subject without a URI or DNS name'
  const more = names.length > NAMES_LISTED_MAX ? ' and more' : ''
  return escapeText(names.slice(0, NAMES_LISTED_MAX).join(', ')) + more
}

function ruleOf(
  cluster: string,
  identity: NonNullable<TlsOptions['identity']>,
): (name: string) => unknown {
  if (typeof identity === 'function') return identity
  if (typeof identity !== 'string') {
    const pids = new Map(Object.entries(identity).map(([name, pid]) => [normalized(name), pid]))
    return (name) => pids.get(name)
  }
  const [prefix = '', suffix = ''] = normalized(withCluster(identity, cluster)).split(NUMBER)
  const offset = identity.includes('{ordinal}') ? 1 : 0
  return (name) => {
    if (!name.startsWith(prefix) || !name.endsWith(suffix)) return undefined
    const digits = name.slice(prefix.length, name.length - suffix.length)
    return /^(0|[1-9]\d*)$/.test(digits) ? Number(digits) + offset : undefined
  }
}

/** DNS names ignore case; URIs do not. */
function normalized(name: string): string {
  return name.includes(':') ? name : name.toLowerCase()
}

function withCluster(pattern: string, cluster: string): string {
  const encoded = encodeURIComponent(cluster).replace(
    /[!'()*]/g,
    (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`,
  )
  return pattern.replaceAll('{cluster}', encoded)
}
