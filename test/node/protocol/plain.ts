/** The options of links and receivers in a cluster without keys. */
import type { ReceiverContext } from '../../../src/node/protocol/receiver/receiver-state.ts'

export const PLAIN_LINK = { ownEndpoint: '', keyed: false }
export const PLAIN_RECEIVER = { maxMessageValues: 1e6, keys: undefined, admitsOthers: false }
export const PLAIN_HELLO = { features: 0, endpoint: '', keyed: false, asks: false }

export const NO_CHALLENGES: ReceiverContext = {
  challenge: () => {
    throw new Error('a receiver without keys sends no challenges')
  },
  mustWait: () => false,
}
