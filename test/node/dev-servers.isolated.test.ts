/** What dev servers do to a program: they load the library twice, and run a module again. */
import { firstValueFrom } from 'rxjs'
import { expect, it } from 'vitest'
import { z } from 'zod'
import * as rx from '../../src/index.ts'

const config = { peers: [{ pid: 1, endpoint: 'inproc://dev-server' }] }
const Price = rx.defineRequest({ name: 'price', request: z.string(), reply: z.number() })
const Prices = rx.defineTopic({ name: 'prices', value: z.number() })
const offer = (node: rx.ClusterNode) => rx.handle(node, Price, () => 7, { offer: true })

it.each<[string, (node: rx.ClusterNode) => unknown]>([
  ['request', (node) => rx.request(node, rx.oneOf(), Price, 'gold')],
  ['handle', offer],
  ['listen', (node) => rx.listen(node, Prices)],
])('%s names a second copy of the library, but not for a hand-made mailbox', async (_, call) => {
  const built: typeof rx = await import(/* @vite-ignore */ new URL('../../dist/index.js', import.meta.url).href)
  await using node = await built.createNode(config, 1)
  expect(() => call(node)).toThrow(/another copy of rx-cluster.*external/)
  const { pid, inbox, outbox, peers, links, closed, deliver } = node
  const handMade = { pid, inbox, outbox, peers, links, closed, deliver } as rx.ClusterNode
  expect(() => call(handMade)).toThrow(/(oneOf\(\)|be a node|got an object)$/)
})

it('the refusal of a second offer names reloading', async () => {
  await using node = await rx.createNode(config, 1)
  offer(node).subscribe()
  await expect(firstValueFrom(offer(node))).rejects.toThrow(/already served.*reloaded.*close the former node/)
})
