/** Short names in the option `dns`. */
import { from, lastValueFrom, of, throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { joinSettings } from '../../src/discovery/joining/join-options.ts'
import { SearchingResolver, domainsOf } from '../../src/discovery/search-domains.ts'

/** @param records an address or an error code by name. Other names do not exist */
function resolverOf(records: Record<string, string>) {
  const [asked, warnings] = [[] as string[], [] as string[]]
  const answer = (name: string) => {
    asked.push(name)
    const found = records[name] ?? 'ENOTFOUND'
    return found.startsWith('E') ? throwError(() => ({ code: found, name })) : of([found as never])
  }
  const resolver = new SearchingResolver({ addresses: answer, srv: answer }, (text) => warnings.push(text), () => ['a.test', 'b.test'])
  const resolve = (name: string) =>
    lastValueFrom(from(name.startsWith('_') ? resolver.srv(name) : resolver.addresses(name))).then(String, (error) => `${error.code} ${error.name}`)
  return { resolve, asked, warnings }
}

it.each(['orders', 'orders.shop.svc', '_cluster._tcp.orders'])('finds %s in a search domain, keeps that form, and says so once', async (name) => {
  const records = { [`${name}.b.test`]: '10.0.0.2' }
  const { resolve, asked, warnings } = resolverOf(records)
  expect(await resolve(name)).toBe('10.0.0.2')
  expect(asked).toEqual([name, `${name}.a.test`, `${name}.b.test`])
  Object.assign(records, { [name]: '10.0.0.9', [`${name}.a.test`]: '10.0.0.1', [`${name}.b.test`]: 'ENOTFOUND' })
  expect(await resolve(name)).toBe(`ENOTFOUND ${name}.b.test`)
  expect(warnings).toEqual([expect.stringContaining(`"${name}" as "${name}.b.test"`)])
})

it('keeps a name that has resolved as written', async () => {
  const records = { orders: '10.0.0.9', 'orders.a.test': '10.0.0.1' }
  const { resolve, warnings } = resolverOf(records)
  expect(await resolve('orders')).toBe('10.0.0.9')
  records.orders = 'ENOTFOUND'
  expect([await resolve('orders'), warnings]).toEqual(['ENOTFOUND orders', []])
})

it.each([
  ['orders.', {}, 'ENOTFOUND orders.'],
  ['a.b.c.d', {}, 'ENOTFOUND a.b.c.d'],
  ['orders', { orders: 'ETIMEOUT' }, 'ETIMEOUT orders'],
  ['orders.shop', { 'orders.shop': 'ESERVFAIL' }, 'ESERVFAIL orders.shop'],
  ['orders', { 'orders.a.test': 'ESERVFAIL' }, 'ESERVFAIL orders.a.test'],
  ['orders', { 'orders.b.test': 'ENODATA' }, 'ENOTFOUND orders'],
  ['orders', { orders: 'ESERVFAIL' }, '10.0.0.2'],
  ['shop', { shop: 'ENODATA' }, '10.0.0.2'],
])('resolves %s with %o as %s', async (name, records, result) => {
  expect(await resolverOf({ [`${name}.b.test`]: '10.0.0.2', ...records }).resolve(name)).toBe(result)
})

it('reads the last search or domain line, unless LOCALDOMAIN is set', () => {
  const file = 'domain old.test\nsearch a.test.\tb.test . # c.test\r\n#search d.test\noptions ndots:5\n'
  expect([domainsOf(file), domainsOf(file, 'x.test y.test'), domainsOf('')]).toEqual([['a.test', 'b.test'], ['x.test', 'y.test'], []])
})

it('leaves the resolver of the application as it is', () => {
  const resolver = { addresses: () => of([]), srv: () => of([]) }
  expect(joinSettings({ cluster: 'shop', dns: 'orders', resolver }).resolver).toBe(resolver)
})
