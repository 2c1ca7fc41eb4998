/** Short names in the option `dns`. */
import { NEVER, type ObservableInput, VirtualTimeScheduler, delay, from, of, throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { joinSettings } from '../../src/discovery/joining/join-options.ts'
import { profileOf } from '../../src/discovery/joining/profile.ts'
import { SearchingResolver, domainsOf, ndotsOf } from '../../src/discovery/search-domains.ts'

/**
 * @param records an address, an error code or SILENT by name. Other names do not exist. The
 *   addresses in 10.0.0.0/24 are those of the cluster
 */
function resolverOf(records: Record<string, string>, ndots = 1, latencyMs = 0) {
  const [asked, warnings] = [[] as string[], [] as string[]]
  const scheduler = new VirtualTimeScheduler()
  const answer = (name: string) => {
    asked.push(name)
    const found = records[name] ?? 'ENOTFOUND'
    if (found === 'SILENT') return NEVER
    if (found.startsWith('E')) return throwError(() => ({ code: found, name }))
    return of([found as never]).pipe(delay(latencyMs, scheduler))
  }
  const resolver = new SearchingResolver(
    { addresses: answer, srv: answer },
    { scheduler, warn: (text) => warnings.push(text) },
    () => ({ domains: ['a.test', 'b.test'], ndots }),
  )
  resolver.listsUs = (hosts) => hosts.some((host) => host.startsWith('10.0.0.'))
  const resolve = (name: string) => {
    let result = 'waits'
    asked.length = 0
    const lookUp = name.startsWith('_') ? resolver.srv(name) : resolver.addresses(name)
    from<ObservableInput<unknown>>(lookUp).subscribe({
      next: (found) => (result = `${found}`),
      error: (error) => (result = `${error.code} ${error.name}`),
    })
    scheduler.flush()
    return result
  }
  return { resolver, resolve, asked, warnings }
}

it('tells other nodes a short name only in its proven form, and a full name at once', () => {
  const { resolver, resolve } = resolverOf({ 'orders.a.test': '10.0.0.2' })
  const toldOf = (dns: string) => profileOf({ dns, resolver, seeds: [], port: 7200 } as never).dns
  expect([toldOf('orders'), toldOf('orders.shop.svc.test')]).toEqual([undefined, 'orders.shop.svc.test'])
  resolve('orders')
  expect(toldOf('orders')).toBe('orders.a.test')
})

const NAMES = ['orders', 'orders.shop.svc', '_cluster._tcp.orders']

it.each(NAMES)('searches for %s up to the last good form, and names it once', (name) => {
  const records = { [`${name}.b.test`]: '10.0.0.2' }
  const { resolve, asked, warnings } = resolverOf(records, 5)
  expect([resolve(name), resolve(name)]).toEqual(['10.0.0.2', '10.0.0.2'])
  expect(asked).toEqual([`${name}.a.test`, `${name}.b.test`])
  Object.assign(records, { [name]: '10.0.0.9', [`${name}.b.test`]: 'ENOTFOUND' })
  expect(resolve(name)).toBe(`ENOTFOUND ${name}.b.test`)
  expect(warnings).toEqual([expect.stringContaining(`"${name}" as "${name}.b.test"`)])
})

it.each([
  ['orders', 0, true],
  ['orders', 1, false],
  ['orders.shop', 1, true],
  ['orders.shop', 2, false],
  ['orders.shop.svc', 5, false],
])('orders the forms of %s by ndots:%i', (name, ndots, isWrittenFirst) => {
  const { resolve, asked } = resolverOf({}, ndots)
  resolve(name)
  const searched = [`${name}.a.test`, `${name}.b.test`]
  expect(asked).toEqual(isWrittenFirst ? [name, ...searched] : [...searched, name])
})

it('keeps a name that has resolved as written', () => {
  const records = { orders: '10.0.0.9', 'orders.a.test': '10.0.0.1' }
  const { resolve, warnings } = resolverOf(records, 0)
  expect(resolve('orders')).toBe('10.0.0.9')
  records.orders = 'ENOTFOUND'
  expect([resolve('orders'), warnings]).toEqual(['ENOTFOUND orders', []])
})

it('leaves a later domain once an earlier one lists the cluster, and does not return', () => {
  const records: Record<string, string> = { 'chat.b.test': '10.9.9.9' }
  const { resolve } = resolverOf(records, 5)
  expect(resolve('chat')).toBe('10.9.9.9')
  records['chat.a.test'] = '10.0.0.1'
  expect(resolve('chat')).toBe('10.0.0.1')
  delete records['chat.a.test']
  expect(resolve('chat')).toBe('ENOTFOUND chat.a.test')
})

it.each([0, 2_500])('prefers the cluster to a wildcard, at a latency of %i ms', (latencyMs) => {
  const records = { 'chat.dev.a.test': '10.9.9.9', 'chat.dev': '10.0.0.1' }
  const { resolve, warnings } = resolverOf(records, 5, latencyMs)
  expect(resolve('chat.dev')).toBe('10.0.0.1')
  records['chat.dev'] = '10.0.1.1'
  expect(resolve('chat.dev')).toBe('10.0.1.1')
  records['chat.dev'] = 'ESERVFAIL'
  expect([resolve('chat.dev'), warnings]).toEqual(['ESERVFAIL chat.dev', []])
})

it('still asks the proven form if the name as written fails before it', () => {
  const records: Record<string, string> = { 'chat.dev.b.test': '10.0.0.1' }
  const { resolve } = resolverOf(records)
  for (records['chat.dev'] of ['ENOTFOUND', 'ESERVFAIL', 'SILENT'])
    expect(resolve('chat.dev')).toBe('10.0.0.1')
})

it.each([
  ['orders.', 5, {}, 'ENOTFOUND orders.'],
  ['a.b.c.d', 5, {}, 'ENOTFOUND a.b.c.d'],
  ['orders', 0, { orders: 'ETIMEOUT' }, 'ETIMEOUT orders'],
  ['orders.shop', 1, { 'orders.shop': 'ESERVFAIL' }, 'ESERVFAIL orders.shop'],
  ['orders', 1, { 'orders.a.test': 'ESERVFAIL' }, 'ESERVFAIL orders.a.test'],
  ['orders', 1, { 'orders.b.test': 'ENODATA' }, 'ENOTFOUND orders'],
  ['orders', 0, { orders: 'ESERVFAIL' }, '10.0.0.2'],
  ['shop', 0, { shop: 'ENODATA' }, '10.0.0.2'],
  ['shop', 1, { 'shop.a.test': 'ENODATA' }, '10.0.0.2'],
  ['shop', 1, { 'shop.a.test': 'ESERVFAIL', shop: '10.0.0.3' }, '10.0.0.3'],
  ['shop', 1, { 'shop.a.test': 'SILENT', shop: '10.0.0.3' }, '10.0.0.3'],
  ['shop', 1, { 'shop.a.test': 'SILENT' }, 'waits'],
  ['shop', 1, { 'shop.a.test': '10.9.9.9', shop: 'SILENT' }, '10.9.9.9'],
  ['shop', 1, { 'shop.a.test': '10.9.9.9', shop: '10.8.8.8' }, '10.9.9.9,10.8.8.8'],
])('resolves %s with ndots:%i and %o as %s', (name, ndots, records, result) => {
  const { resolve } = resolverOf({ [`${name}.b.test`]: '10.0.0.2', ...records }, ndots)
  expect(resolve(name)).toBe(result)
})

it('reads the last ndots, and that of RES_OPTIONS before those of the file', () => {
  const file = 'options ndots:2\noptions\tedns0 ndots:5 # ndots:7\r\n#options ndots:9\n'
  const found = [ndotsOf(file), ndotsOf(file, 'rotate ndots:0'), ndotsOf(file, 'rotate'), ndotsOf('')]
  expect(found).toEqual([5, 0, 5, 1])
})

it('reads the last search or domain line, unless LOCALDOMAIN is set', () => {
  const file = 'domain old.test\nsearch a.test.\tb.test . # c.test\r\n#search d.test\noptions ndots:5\n'
  expect([domainsOf(file), domainsOf(file, 'x.test y.test'), domainsOf('')]).toEqual([['a.test', 'b.test'], ['x.test', 'y.test'], []])
})

it('leaves the resolver of the application as it is', () => {
  const resolver = { addresses: () => of([]), srv: () => of([]) }
  expect(joinSettings({ cluster: 'shop', dns: 'orders', resolver }).resolver).toBe(resolver)
})
