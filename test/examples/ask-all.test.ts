/** The recipe `askAll` accounts for each provider. */
import * as rx from 'rx-cluster'
import { simulateAsync } from 'rx-cluster/testing'
import { NEVER, firstValueFrom, of, throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { Load, askAll } from '../../examples/services/ask-all.ts'

const works = () => of(7)
const fails = () => throwError(() => new Error('broken'))

it.each([
  ['no provider', [], []],
  ['itself and others', [works, works, works], ['1: 7', '2: 7', '3: 7']],
  [
    'providers that fail or hang',
    [works, fails, () => NEVER],
    ['1: 7', '2: REMOTE_ERROR', '3: REQUEST_TIMEOUT'],
  ],
])('a node asks %s', async (_, handlers, expected) => {
  let results: string[] | undefined
  await simulateAsync({ peers: 3, connected: true, strict: false }, async (world) => {
    for (const [at, handler] of handlers.entries())
      world.as(at + 1, (node) => rx.handle(node, Load, handler, { offer: true }).subscribe())
    type Result = { pid: number; msg?: number; error?: { code: string } | undefined }
    const all = await world.as(1, (node) => firstValueFrom<Result[]>(askAll(node)))
    results = all.map(({ pid, msg, error }) => `${pid}: ${msg ?? error?.code}`).toSorted()
  })
  expect(results).toEqual(expected)
})
