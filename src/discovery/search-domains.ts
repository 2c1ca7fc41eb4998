/**
 * Completes a short name with the system's search domains, which `node:dns` does not apply.
 *
 * The forms of the name are tried in the order of the C library. But the first form that resolves
 * need not be the cluster: a wildcard answers every name, and a new Service does not exist yet. So
 * each look-up searches again, and only a form that lists this node or a member counts as proven.
 */
import { readFileSync } from 'node:fs'
import { EMPTY, type Observable, type ObservableInput, catchError } from 'rxjs'
import { concatMap, defer, filter, first, map, merge, of, timeout, timer } from 'rxjs'
import type { Environment } from '../common/ports/environment.ts'
import { listInterfaces } from '../common/runtime/network-interfaces.ts'
import type { DnsResolver, SrvRecord } from './dns-resolver.ts'

/** `orders.shop.svc` is the longest short name of Kubernetes. */
const SHORT_LABELS_MAX = 3
const ABSENT = new Set(['ENOTFOUND', 'ENODATA'])
/** systemd-resolved, and a CoreDNS without an upstream, do not even deny a single label. */
const DECLINED = new Set(['ESERVFAIL', 'EREFUSED'])
/** A form counts as silent after this time. A denial behind a dead name server takes 1.25 s. */
const SILENT_MS = 1_500

/** The settings of resolv.conf(5) for short names. */
export interface SearchRules {
  readonly domains: readonly string[]
  /** A name with fewer dots is tried as written last, and any other name first. */
  readonly ndots: number
}

type Surroundings = Pick<Environment, 'scheduler' | 'warn'>
type Answer<T> = { readonly form: string; readonly records: readonly T[] }
type Result<T> = Answer<T> | { readonly form: string; readonly error: NodeJS.ErrnoException }
type Ask<T> = (form: string) => Observable<Result<T>>

/** The resolver of one name. */
export class SearchingResolver implements DnsResolver {
  /** The forms of the latest answer. There are two while either may be the cluster. */
  forms: readonly string[] = []
  /** The latest form that has listed this node or a member. */
  proven: string | undefined
  /** Returns whether one of the hosts is that of this node, or one where a member has answered. */
  listsUs = listsThisMachine
  readonly #resolver: DnsResolver
  readonly #environment: Surroundings
  readonly #rules: () => SearchRules
  readonly #announced = new Set<string>()

  constructor(resolver: DnsResolver, environment: Surroundings, rules = systemRules) {
    this.#resolver = resolver
    this.#environment = environment
    this.#rules = rules
  }

  srv(name: string): ReturnType<DnsResolver['srv']> {
    return this.#lookUp(name, (form) => this.#resolver.srv(form))
  }

  addresses(name: string, family?: 4 | 6): ReturnType<DnsResolver['addresses']> {
    return this.#lookUp(name, (form) => this.#resolver.addresses(form, family))
  }

  #lookUp<T extends string | SrvRecord>(
    name: string,
    query: (form: string) => ObservableInput<readonly T[]>,
  ): Observable<readonly T[]> {
    const { scheduler } = this.#environment
    const labels = name.split('.').length
    if (!isShortName(name)) return defer(() => query(name))
    const ask: Ask<T> = (form) =>
      defer(() => query(form)).pipe(
        map((records) => ({ form, records })),
        catchError((error: NodeJS.ErrnoException) => of({ form, error })),
      )
    return defer(() => {
      const { domains, ndots } = this.#rules()
      const searched = domains.map((domain) => `${name}.${domain}`)
      const all = labels > ndots ? [name, ...searched] : [...searched, name]
      // A denial of the last good form must not lead to the members of another domain.
      const end = all.indexOf(this.proven ?? this.forms.at(-1) ?? '')
      const startMs = scheduler.now()
      return this.#search(name, end === -1 ? all : all.slice(0, end + 1), ask).pipe(
        concatMap((result) => {
          const found = answerOf(result)
          const rival = this.proven ?? name
          const isBeforeRival = all.indexOf(found.form) < all.indexOf(rival)
          if (!isBeforeRival || this.#listsUs(found)) return of([found])
          if (rival === this.proven) return ask(rival).pipe(map((one) => [answerOf(one)]))
          // A name server that was slow with the search gets as long again.
          const waitMs = SILENT_MS + scheduler.now() - startMs
          return ask(name).pipe(
            map((written) => ('records' in written ? [found, written] : [found])),
            timeout({ first: waitMs, scheduler, with: () => of([found]) }),
          )
        }),
        map((answers) => this.#choose(name, answers)),
      )
    })
  }

  /** Emits the first answer, or else the failure that has ended the search. */
  #search<T>(name: string, forms: readonly string[], ask: Ask<T>): Observable<Result<T>> {
    const [form = name, ...rest] = forms
    // The name may exist in a domain that fails, so no later domain can stand in for that one.
    const spare = form === name ? this.proven : name
    const fromSpare =
      spare !== undefined && rest.includes(spare)
        ? ask(spare).pipe(filter((result) => 'records' in result))
        : EMPTY
    const afterSilence = timer(SILENT_MS, this.#environment.scheduler).pipe(
      concatMap(() => fromSpare),
    )
    return merge(ask(form), afterSilence).pipe(
      first(),
      concatMap((result) => {
        if ('records' in result || rest.length === 0) return of(result)
        const { code = '' } = result.error
        const isAbsent = ABSENT.has(code) || (!form.includes('.') && DECLINED.has(code))
        return isAbsent ? this.#search(name, rest, ask) : fromSpare.pipe(first(null, result))
      }),
    )
  }

  #listsUs({ records }: Answer<string | SrvRecord>): boolean {
    return this.listsUs(records.map((one) => (typeof one === 'string' ? one : one.name)))
  }

  /** Returns the records of the form that is proven. Without one, the members must tell. */
  #choose<T extends string | SrvRecord>(name: string, answers: readonly Answer<T>[]): T[] {
    const ours = answers.find((answer) => this.#listsUs(answer))
    const chosen = ours === undefined ? answers : [ours]
    this.proven = ours?.form ?? this.proven
    this.forms = chosen.map(({ form }) => form)
    const form = this.forms.at(-1) ?? name
    if (form !== name && !this.#announced.has(form)) {
      this.#announced.add(form)
      const found = `joinCluster has found "${name}" as "${form}", by a search domain of this machine`
      this.#environment.warn?.(`${found}: pass the full name as dns to avoid this warning`)
    }
    return chosen.flatMap(({ records }) => records)
  }
}

/** Returns whether the search domains may complete a name. */
export function isShortName(name: string): boolean {
  return name.split('.').length <= SHORT_LABELS_MAX && !name.endsWith('.')
}

/** Before the node has chosen its address, it may be any external one of this machine. */
function listsThisMachine(hosts: readonly string[]): boolean {
  const own = Object.values(listInterfaces()).flatMap((list = []) => list)
  return own.some(({ address, internal }) => !internal && hosts.includes(address))
}

function answerOf<T>(result: Result<T>): Answer<T> {
  if ('error' in result) throw result.error
  return result
}

/** Returns the search domains as the C library reads them: the variable, or else the last line. */
export function domainsOf(resolvConf: string, localDomain?: string): readonly string[] {
  const lines = [...resolvConf.matchAll(/^(?:search|domain)[ \t]+([^#;\n]*)/gm)]
  const domains = (localDomain ?? lines.at(-1)?.[1] ?? '').split(/\s+/)
  return domains.map((domain) => domain.replace(/^\.|\.$/g, '')).filter(Boolean)
}

/** Returns `ndots` as the C library reads it: the last one of the file and the variable, or 1. */
export function ndotsOf(resolvConf: string, resOptions = ''): number {
  const lines = resolvConf.match(/^options[ \t][^#;\n]*/gm) ?? []
  const settings = [...[...lines, resOptions].join(' ').matchAll(/(?:^|\s)ndots:(\d+)/g)]
  return Number(settings.at(-1)?.[1] ?? 1)
}

function systemRules(): SearchRules {
  const { LOCALDOMAIN, RES_OPTIONS } = process.env
  let file = ''
  try {
    file = readFileSync('/etc/resolv.conf', 'utf8')
  } catch {
    // Windows and some containers have no such file.
  }
  return { domains: domainsOf(file, LOCALDOMAIN), ndots: ndotsOf(file, RES_OPTIONS) }
}
