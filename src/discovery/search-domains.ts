/** Completes a short name with the system's search domains, which `node:dns` does not apply. */
import { readFileSync } from 'node:fs'
import { type Observable, type ObservableInput, catchError, defer, tap, throwError } from 'rxjs'
import type { DnsResolver } from './dns-resolver.ts'

/** `orders.shop.svc` is the longest short name of Kubernetes. */
const SHORT_LABELS_MAX = 3
const ABSENT = new Set(['ENOTFOUND', 'ENODATA'])
/** systemd-resolved, and a CoreDNS without an upstream, do not even deny a single label. */
const DECLINED = new Set(['ESERVFAIL', 'EREFUSED'])

/** The resolver of one name. It keeps the first form of the name that resolves. */
export class SearchingResolver implements DnsResolver {
  /** The name as it has resolved. A later denial must not lead to the members of another domain. */
  form: string | undefined
  readonly #resolver: DnsResolver
  readonly #warn: (message: string) => void
  readonly #domains: () => readonly string[]

  constructor(resolver: DnsResolver, warn: (message: string) => void, domains = systemDomains) {
    this.#resolver = resolver
    this.#warn = warn
    this.#domains = domains
  }

  srv(name: string): ReturnType<DnsResolver['srv']> {
    return this.#search(name, (form) => this.#resolver.srv(form))
  }

  addresses(name: string, family?: 4 | 6): ReturnType<DnsResolver['addresses']> {
    return this.#search(name, (form) => this.#resolver.addresses(form, family))
  }

  #search<T>(name: string, ask: (form: string) => ObservableInput<T>): Observable<T> {
    const labels = name.split('.').length
    if (this.form !== undefined || labels > SHORT_LABELS_MAX || name.endsWith('.')) {
      return defer(() => ask(this.form ?? name))
    }
    const attempt = (form: string): Observable<T> =>
      defer(() => ask(form)).pipe(tap(() => this.#keep(name, form)))
    // Any other failure ends the search: the name may exist in the domain that has not answered.
    const tryIn = ([domain, ...others]: readonly string[], denial: unknown): Observable<T> =>
      domain === undefined
        ? throwError(() => denial)
        : attempt(`${name}.${domain}`).pipe(
            catchError((error: NodeJS.ErrnoException) => {
              if (ABSENT.has(error.code ?? '')) return tryIn(others, denial)
              throw error
            }),
          )
    return attempt(name).pipe(
      catchError((error: NodeJS.ErrnoException) => {
        const { code = '' } = error
        if (ABSENT.has(code) || (labels === 1 && DECLINED.has(code)))
          return tryIn(this.#domains(), error)
        throw error
      }),
    )
  }

  #keep(name: string, form: string): void {
    if (this.form !== undefined) return
    this.form = form
    if (form === name) return
    const found = `joinCluster has found "${name}" as "${form}", by a search domain of this machine`
    this.#warn(`${found}, and keeps that name: pass it as dns to avoid this warning`)
  }
}

/** Returns the search domains as the C library reads them: the variable, or else the last line. */
export function domainsOf(resolvConf: string, localDomain?: string): readonly string[] {
  const lines = [...resolvConf.matchAll(/^(?:search|domain)[ \t]+([^#;\n]*)/gm)]
  const domains = (localDomain ?? lines.at(-1)?.[1] ?? '').split(/\s+/)
  return domains.map((domain) => domain.replace(/^\.|\.$/g, '')).filter(Boolean)
}

function systemDomains(): readonly string[] {
  const { LOCALDOMAIN } = process.env
  try {
    return domainsOf(readFileSync('/etc/resolv.conf', 'utf8'), LOCALDOMAIN)
  } catch {
    // Windows and some containers have no such file.
    return domainsOf('', LOCALDOMAIN)
  }
}
