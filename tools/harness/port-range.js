/** A range of free ports, for nodes that choose their own and ask their neighbours. */
import { once } from 'node:events'
import { createServer } from 'node:net'

/** Below the single ports of ports.js, which must not turn up in a range later. */
const FIRST = 10_000
const LAST = 20_000
const TRIES_MAX = 100

/** @param {number} count @returns {Promise<number>} the first of `count` ports that are free on every address */
export async function freePortRange(count) {
  for (let tries = 1; ; tries++) {
    const first = FIRST + Math.floor(Math.random() * (LAST - FIRST - count))
    try {
      for (let port = first; port < first + count; port++) {
        const server = createServer()
        await once(server.listen({ port, exclusive: true }), 'listening')
        await once(server.close(), 'close')
      }
      return first
    } catch (error) {
      if (tries >= TRIES_MAX) throw error
    }
  }
}
