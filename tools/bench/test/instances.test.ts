/** How the counts of `bench -- instances` grow. It runs the built package, in a process of its own. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { beforeAll, expect, it } from 'vitest'

const COSTS = new URL('../instances/costs.js', import.meta.url)
const PROGRAM = `
  import { costsOf } from ${JSON.stringify(COSTS)}
  const costs = []
  for (const size of [4, 7]) costs.push(await costsOf({ size, subjects: 20 }))
  costs.push(await costsOf({ size: 7, subjects: 20, bus: true }))
  for (const services of [1, 10]) costs.push(await costsOf({ size: 3, subjects: 20, services, bus: true }))
  costs.push(await costsOf({ size: 3, subjects: 20, bus: true, limits: { maxStallMs: 0 } }))
  process.stdout.write(JSON.stringify(costs), () => process.exit())`

/** By event, and then by what is counted. */
type Costs = Record<string, Record<string, number>>
let costs: [small: Costs, large: Costs, largeOnBus: Costs, oneService: Costs, tenServices: Costs, notKeeping: Costs]

beforeAll(async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', PROGRAM])
  costs = JSON.parse(stdout)
}, 60_000)

it('idle instances have fewer messages on a bus than on the mesh', () => {
  const [, onMesh, onBus] = costs
  // Each of the seven gets the heartbeats of all, every 3 s.
  expect(onBus['idle']!['messages']!).toBeGreaterThan((7 * 7) / 3)
  expect(onBus['idle']!['messages']!).toBeLessThan(onMesh['idle']!['messages']!)
})

it('a crash causes one repair on a bus, as on the mesh', () => {
  const [, onMesh, onBus] = costs
  expect(onBus['crash']!['bytes']!).toBeLessThan(1.3 * onMesh['crash']!['bytes']!)
})

it('a restart of the server takes no more messages with more services', () => {
  const [one, ten] = costs.slice(3).map((cost) => cost['restart']!['messages']!)
  // Each of the three greets all, and is welcomed by the others.
  expect(one).toBeGreaterThan(3 * 3 + 3 * 2)
  expect(ten).toBeLessThan(1.2 * one!)
})

it('a restart of the server takes no more messages than with maxStallMs: 0', () => {
  const { 3: keeping, 5: plain } = costs
  expect(keeping['restart']!['messages']!).toBeLessThan(1.1 * plain['restart']!['messages']!)
})

it('a publish, a join and a close grow with the peers, and idling and a crash with the pairs', () => {
  const [small, large] = costs
  // Twice the peers make 3.5 times the pairs, and 5 times the pairs of survivors.
  // Bytes grow a little faster, because some messages list the members.
  for (const [event, factorMax] of Object.entries({ publish: 2.6, join: 2.6, close: 2.6, idle: 4, crash: 5.5 })) {
    const growthOf = (count: string) => large[event]![count]! / small[event]![count]!
    expect.soft(growthOf('messages'), event).toBeGreaterThan(1)
    expect.soft(growthOf('messages'), event).toBeLessThan(factorMax)
    expect.soft(growthOf('bytes'), event).toBeLessThan(1.3 * factorMax)
  }
})
