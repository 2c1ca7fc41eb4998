/**
 * Ports that can be released and taken again: the system soon reuses those that it assigns itself.
 */
import { createServer } from 'node:net'
import { once } from 'node:events'

/** Below the ranges that Linux (from 32768), macOS and Windows (from 49152) assign. */
const FIRST = 20_000
const LAST = 32_000
const TRIES_MAX = 100

/** A port is free until its process has started: it must not be returned again meanwhile. */
const returned = new Set()
const RETURNED_MAX = 2_000

/** @returns a free port on loopback */
export async function freePort() {
  for (let tries = 1; ; tries++) {
    const port = FIRST + Math.floor(Math.random() * (LAST - FIRST))
    if (returned.has(port)) continue
    const server = createServer()
    try {
      await once(server.listen(port, '127.0.0.1'), 'listening')
      await new Promise((resolve) => server.close(resolve))
      if (returned.size === RETURNED_MAX) returned.delete(returned.values().next().value)
      returned.add(port)
      return port
    } catch (error) {
      if (tries >= TRIES_MAX) throw error
    }
  }
}

/**
 * @param {number} count
 * @returns {Promise<number[]>} different free ports on loopback
 */
export async function freePorts(count) {
  const ports = []
  while (ports.length < count) ports.push(await freePort())
  return ports
}
