/** A sale with `updateOnce` at three members and a client, whose buyers repeat their orders anywhere. */
import { TimeoutError, defer, firstValueFrom, retry, timeout } from 'rxjs'
import { z } from 'zod'
import { createNode } from '../../../src/index.ts'
import { connectStore, fileStorage, openStore, updateOnce } from '../../../src/raft.ts'
import { asyncScenario, expectEqual } from './harness.ts'

const GROUP = { group: 'store', members: [1, 2, 3] }
const [TICKETS, BUYERS] = [60, 90]
const Sold = z.array(z.number())
const SOLD_OUT = new Error('sold out')

export const saleScenario = asyncScenario({
  peers: 4,
  names: ['wait', 'resubscribe', 'callAgain', 'giveUp'],
  async main({ local, output, track }) {
    const node = await createNode('cluster.json', local.pid)
    const store = GROUP.members.includes(node.pid)
      ? openStore(node, { ...GROUP, storage: fileStorage('data') })
      : connectStore(node, GROUP)
    const order = (buyer: number) =>
      updateOnce(store, { key: 'sold', requestId: `${buyer}`, schema: Sold }, (sold = []) => {
        if (sold.length >= TICKETS) throw SOLD_OUT
        return [...sold, buyer]
      })
    type Buy = (
      buyer: number,
      timeoutMs: number,
    ) => ReturnType<typeof order> | Promise<Awaited<ReturnType<typeof order>>>

    async function buyAndCheck(buy: Buy, buyer: number, timeoutMs: number) {
      let tickets = 1
      try {
        const { isRepeat, value } = await buy(buyer, timeoutMs)
        if (!isRepeat) output({ counted: buyer, noted: `${value},` })
      } catch (error) {
        if (error instanceof TimeoutError) return
        if (error !== SOLD_OUT) throw error
        tickets = 0
      }
      const sold = Sold.parse((await firstValueFrom(store.get('sold')))?.value)
      output({ noted: `${sold},` })
      expectEqual('the number of buyers', new Set(sold).size, sold.length)
      expectEqual(`the number of tickets of ${buyer}`, Number(sold.includes(buyer)), tickets)
      if (tickets === 0 || sold.length > TICKETS)
        expectEqual('the number of tickets', sold.length, TICKETS)
    }

    // One burst in eight is too large for a transaction. Neighbours in a burst may be the same buyer.
    const burstOf = (buy: Buy) => (seed: number) =>
      Promise.all(
        Array.from({ length: seed % 8 === 0 ? 55 : 12 }, (_, at) => {
          const buyer = 1 + (Math.floor(seed + 0.9 * at) % BUYERS)
          return track('order', () => buyAndCheck(buy, buyer, 2 + at ** 2))
        }),
      )
    return {
      close: () => node.close(),
      commands: {
        wait: burstOf(order),
        resubscribe: burstOf((buyer, ms) =>
          firstValueFrom(order(buyer).pipe(timeout(ms), retry(8))),
        ),
        callAgain: burstOf((buyer, ms) =>
          firstValueFrom(defer(() => order(buyer)).pipe(timeout(ms), retry(8))),
        ),
        giveUp: burstOf((buyer, ms) => firstValueFrom(order(buyer).pipe(timeout(ms)))),
      },
    }
  },
  judge() {
    const confirmed = new Set<number>()
    let longest = ''
    return ({ value: { counted, noted } = {} }) => {
      if (counted && confirmed.size === confirmed.add(counted).size)
        return `the order of ${counted} was new twice`
      if (noted === undefined || longest.startsWith(noted)) return undefined
      if (!noted.startsWith(longest)) return `the sales ${noted} contradict ${longest}`
      longest = noted
      return undefined
    }
  },
})
