/** The search for members keeps libzmq away from closed ports, where it is slow on Windows. */
import { randomBytes } from 'node:crypto'
import { expect, it, onTestFinished } from 'vitest'
import { Dealer } from 'zeromq'
import { freePortRange } from '../../../tools/harness/port-range.js'
import { joinCluster } from '../../../src/index.ts'

const clusterSecret = `rxcs1_${randomBytes(32).toString('base64url')}`

function recordDialledPorts(): Set<number> {
  const ports = new Set<number>()
  const { connect } = Dealer.prototype
  Object.defineProperty(Dealer.prototype, 'connect', {
    configurable: true,
    value(this: Dealer, address: string) {
      ports.add(Number(address.split(':').at(-1)))
      connect.call(this, address)
    },
  })
  onTestFinished(() => void Reflect.deleteProperty(Dealer.prototype, 'connect'))
  return ports
}

it.each([
  ['without keys', {}, false],
  ['with keys', { clusterSecret }, false],
  ['that is hardened', { clusterSecret }, true],
])('libzmq dials only open ports, and a listener %s reports no probe', async (_, keys, hardened) => {
  const dialled = recordDialledPorts()
  const port = await freePortRange(4)
  const options = { cluster: 'probed', host: '127.0.0.1', port, portCount: 4, ...keys }
  await using first = await joinCluster({ ...options, hardened })
  const types = new Set<string>()
  first.events.subscribe(({ type }) => types.add(type))
  await using second = await joinCluster(options)
  expect([...second.peers.value.keys()]).toEqual([port])
  expect([port, port + 2, port + 3].filter((one) => dialled.has(one))).toEqual([port])
  expect([...types].filter((type) => type !== 'link' && type !== 'accepted-by-peer')).toEqual([])
})
