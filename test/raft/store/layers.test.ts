/** Imports run from the server to the client to the state, which knows neither RxJS nor I/O. */
import { expect, it } from 'vitest'
import { readFileSync, readdirSync } from 'node:fs'

it.each([
  ['client', /from '(\.\.\/)+server\//],
  ['state', /from '(rxjs|node:|\.\.\/(server|client)\/|.*\/replication\/|.*\/system\.ts)/],
])('the %s of the store imports nothing above it', (layer, forbidden) => {
  const folder = new URL(`../../../src/raft/store/${layer}/`, import.meta.url)
  const offends = (name: string) => forbidden.test(readFileSync(new URL(name, folder), 'utf8'))
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  expect(names.filter((name) => name.endsWith('.ts')).filter(offends)).toEqual([])
})
