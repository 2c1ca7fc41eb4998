/**
 * A shop. Processes 1 and 2 take orders and relay them from an outbox to a queue, and process 3
 * charges them. The database, the queue and the bank are fakes.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Scenario, fake } from '../../../src/testing.ts'
import { SETTINGS, retrying, someTime } from './service.ts'

export const SHOP_BUGS = [
  'an outbox row written separately',
  'stock checked, and taken later',
  'a lost update of the stock',
  'a lost wake-up',
  'an event marked before it is sent',
  'no look at the outbox at the start',
  'a retry without a key',
  'a message acknowledged before its work',
  'a redelivery counted twice',
  'a timeout taken for a refusal',
  'a failed write that is only logged',
] as const
export type ShopBug = (typeof SHOP_BUGS)[number]

const STOCK = 4

const db = fake('db', () => {
  const orders = new Map<number, 'open' | 'paid' | 'cancelled'>()
  const outbox = new Set<number>()
  const totals = { stock: STOCK, sales: 0 }
  return {
    stock: () => totals.stock,
    /** One transaction. The options leave a part of it to the caller. */
    place(id: number, { event = true, checks = true, left = -1 } = {}) {
      if (orders.has(id) || (checks && totals.stock === 0)) return
      orders.set(id, 'open')
      totals.stock = left < 0 ? totals.stock - 1 : left
      if (event) outbox.add(id)
    },
    addEvent: (id: number) => void (orders.has(id) && outbox.add(id)),
    unsent: () => [...outbox],
    markSent: (id: number) => void outbox.delete(id),
    markPaid(id: number, countsAlways = false) {
      if (countsAlways || orders.get(id) !== 'paid') totals.sales++
      orders.set(id, 'paid')
    },
    cancel: (id: number) => void (orders.get(id) === 'open' && orders.set(id, 'cancelled')),
    dump: () => ({ orders, ...totals }),
  }
})

interface Message {
  readonly id: number
  ack(): unknown
}

/** Delivers each message to the latest consumer, every second until it is acknowledged. */
const queue = fake('queue', () => {
  let consumer: ((message: Message) => unknown) | undefined
  return {
    consume: (handler: (message: Message) => unknown) => void (consumer = handler),
    send(id: number) {
      const deliver = () => void consumer?.({ id, ack: () => clearInterval(timer) })
      const timer = setInterval(deliver, 1_000)
      deliver()
    },
  }
})

const bank = fake('bank', () => {
  const charges = new Map<string, number>()
  return {
    charge: (id: number, key: string) => void charges.set(key, id),
    charged: () => [...charges.values()],
  }
})

async function place(id: number, bug?: ShopBug): Promise<void> {
  if (bug === 'an outbox row written separately') {
    await retrying(() => db.place(id, { event: false }))
    return retrying(() => db.addEvent(id))
  }
  if (bug !== 'stock checked, and taken later' && bug !== 'a lost update of the stock')
    return retrying(() => db.place(id))
  const stock = await retrying(() => db.stock())
  const options = bug === 'a lost update of the stock' ? { left: stock - 1 } : { checks: false }
  if (stock > 0) await retrying(() => db.place(id, options))
}

/** Starts the relay. @returns the function that tells it of a new row */
function relay(bug?: ShopBug): () => void {
  let hasNews = bug !== 'no look at the outbox at the start'
  let wake: (() => void) | undefined
  const loop = async () => {
    for (;;) {
      if (!hasNews) await new Promise<void>((resolve) => (wake = resolve))
      hasNews = false
      for (const id of await retrying(() => db.unsent())) {
        const steps = [() => queue.send(id), () => db.markSent(id)]
        if (bug === 'an event marked before it is sent') steps.reverse()
        for (const step of steps) await retrying(step)
      }
      if (bug === 'a lost wake-up') hasNews = false
    }
  }
  void loop()
  return () => {
    hasNews = true
    wake?.()
  }
}

async function settle(message: Message, bug?: ShopBug): Promise<void> {
  const { id } = message
  const ack = () => retrying(async () => void (await message.ack()))
  if (bug === 'a message acknowledged before its work') await ack()
  const key = () => (bug === 'a retry without a key' ? randomUUID() : `order ${id}`)
  const charging = retrying(() => bank.charge(id, key()))
  if (bug === 'a timeout taken for a refusal' && (await Promise.race([charging, sleep(800, 'late')]))) {
    await retrying(() => db.cancel(id))
    return ack()
  }
  await charging
  const markPaid = () => db.markPaid(id, bug === 'a redelivery counted twice')
  await (bug === 'a failed write that is only logged' ? markPaid().catch(() => {}) : retrying(markPaid))
  await ack()
}

/** @param bug undefined: the shop is correct */
export function shopScenario(bug?: ShopBug): Scenario {
  return {
    ...SETTINGS,
    peers: 3,
    commands: (random) =>
      [1, 2, 3, 4, 5, 6].map((args) => ({
        atMs: someTime(random),
        pid: random() < 0.5 ? 1 : 2,
        name: 'order',
        args,
      })),
    async protocol(_node, { pid }, commands) {
      if (pid === 3) return queue.consume((message) => settle(message, bug))
      const wake = relay(bug)
      return commands.subscribe(({ args }) => void place(args as number, bug).then(wake))
    },
    async checks(world, plan) {
      await world.sleep(plan.untilMs)
      const { orders, stock, sales } = await db.dump()
      const charged = await bank.charged()
      assert(stock >= 0, 'the shop has sold more than it had')
      assert(stock + orders.size === STOCK, `${orders.size} orders have left ${stock} in stock`)
      for (const [id, state] of orders) {
        const count = charged.filter((one) => one === id).length
        assert(state !== 'open', `order ${id} is still open`)
        assert(count === Number(state === 'paid'), `order ${id} is ${state} after ${count} charges`)
      }
      assert(sales === charged.length, `${charged.length} charges count as ${sales} sales`)
    },
  }
}

export const correctShop = shopScenario()
