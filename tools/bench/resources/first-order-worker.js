/** A process of `first-order.js`: a provider of all steps, or a new instance that takes two orders. */
import { connect } from '@nats-io/transport-node'
import { library, rxjs } from '../runner/adapters.js'
import { serve } from '../runner/worker-pool.js'

/** @typedef {{ ask(step: string): Promise<unknown>, close(): Promise<unknown> }} Client */

const { defineRequest, defineTopic, handle, joinCluster, listen, oneOf, request } = library
const STEPS = ['price', 'stock', 'pay', 'ship']
const ITEM = { id: 7, count: 2 }
const isAnything = () => true
const SERVICES = Object.fromEntries(
  [...STEPS, 'order'].map((name) => [
    name,
    defineRequest({ name, request: isAnything, reply: isAnything }),
  ]),
)
const News = defineTopic({ name: 'news', value: isAnything })

/** @param {string} url */
function join(url) {
  return joinCluster({ cluster: 'bench', nats: { servers: [url] } })
}

/** @type {(url: string, hasTopic: boolean) => Promise<Client>} */
async function openInstance(url, hasTopic) {
  const node = await join(url)
  handle(node, SERVICES.order, () => 0, { offer: true }).subscribe()
  if (hasTopic) listen(node, News).subscribe()
  return {
    ask: (step) => rxjs.firstValueFrom(request(node, oneOf(), SERVICES[step], ITEM)),
    close: () => node.close(),
  }
}

/** @type {(url: string) => Promise<Client>} */
async function openNatsClient(url) {
  const nats = await connect({ servers: url })
  nats.subscribe('order', { queue: 'order', callback: (_, message) => message.respond('0') })
  return {
    ask: async (step) => (await nats.request(step, JSON.stringify(ITEM))).json(),
    close: () => nats.close(),
  }
}

/** @type {(client: Client) => Promise<number>} */
async function timeOrder(client) {
  const startMs = performance.now()
  for (const step of STEPS) await client.ask(step)
  return Math.round(performance.now() - startMs)
}

serve({
  async provide(url) {
    const [node, nats] = await Promise.all([join(url), connect({ servers: url })])
    for (const step of STEPS) {
      handle(node, SERVICES[step], ({ msg }) => msg, { offer: true }).subscribe()
      const callback = (_, message) => message.respond(JSON.stringify(message.json()))
      nats.subscribe(step, { queue: step, callback })
    }
    await nats.flush()
  },
  async order({ contender, url }) {
    const client =
      contender === 'nats.js request'
        ? await openNatsClient(url)
        : await openInstance(url, contender === 'with a topic')
    const orders = { firstMs: await timeOrder(client), secondMs: await timeOrder(client) }
    await client.close()
    return orders
  },
})
