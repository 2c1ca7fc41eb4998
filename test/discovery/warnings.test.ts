/** Who hears of a source's failure. */
import { NEVER, of, throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { dns } from '../../src/discovery.ts'
import { type ClusterNode, logTo } from '../../src/index.ts'
import { World } from '../node/world.ts'

const logged: string[] = []
const write = (_fields: object, text: string) => void logged.push(text)
const logger = { debug() {}, info() {}, warn: write, error: write }

it.each([
  ['nobody listens', () => {}, 2, false],
  ['the events have a subscriber', (node: ClusterNode) => node.events.subscribe(), 1, false],
  ['the node has a log', (node: ClusterNode) => logTo(node, logger), 0, true],
])('two equal outages are seen if %s', (_title, listen, count, isLogged) => {
  const world = new World()
  const warnings: string[] = []
  Object.assign(world.environment, { warn: (text: string) => warnings.push(text) })
  const node = world.open(1, [1])
  logged.length = 0
  listen(node)
  let isDown = false
  const addresses = () => (isDown ? throwError(() => new Error('SERVFAIL')) : of(['127.0.0.1']))
  const options = { port: 1, everyMs: 10, scheduler: world.scheduler }
  dns('orders', { ...options, resolver: { addresses, srv: () => NEVER } }).subscribe(node.peers)
  for (isDown of [true, false, true]) world.run(100)
  world.end()
  expect(warnings).toEqual(Array(count).fill(expect.stringMatching(/^discovery: .*SERVFAIL/)))
  expect(logged.includes('discovery failed')).toBe(isLogged)
})
