/** The application's logger emits each of its entries as an event. */
import { expect, it } from 'vitest'
import { captureLog, clientOf, listening, simulated, upTo } from './simulated.ts'

const LOOP = 200

it.each([
  ['is down', { service: 'billing' }],
  ['is down', { service: 'billing', decoupled: true }],
  ['has no handler', { service: 'billing' }],
  ['is gone with the node', { service: 'billing' }],
  ['is gone with the node', { service: 'billing', decoupled: true }],
  ['is gone with the node', { service: 'billing', fanOut: true }],
  ['is gone with the node', { decoupled: true }],
  ['is twice too small', {}],
])('the log ends if its service %s, with %j', (fault, options) =>
  simulated(async (world) => {
    const { client, emit } = clientOf(world, options)
    const big = fault.includes('small') ? 'x'.repeat(17 * 2 ** 20) : ''
    const logged = captureLog((text) => void (logged.length < (big ? 9 : LOOP) && emit('log', big + text)))
    if (fault === 'has no handler') listening(world, 2, 'other')
    if (big) for (const pid of [2, 3]) listening(world, pid, 'log', {}, { service: `logs ${pid}` })
    await world.sleep(500)
    if (fault.includes('gone')) await world.as(1, (node) => node.close())
    void emit('log', big)
    await world.sleep(60_000)
    const { length } = logged
    expect(length).toSatisfy((lines: number) => lines > 0 && lines < 5)
    await world.sleep(60_000)
    expect(logged).toHaveLength(length)
    await world.as(1, () => client.close())
    await world.sleep(60_000)
    expect(logged.length).toBeLessThan(7)
  }))

it.each([false, true])('counts every loss of an outage by its end, and logs the next at once; decoupled: %s', (decoupled) =>
  simulated(async (world) => {
    const logged = captureLog()
    const counted = () => logged.reduce((sum, line) => sum + Number(/(\d+) events?/.exec(line)?.[1] ?? 1), 0)
    const { emit } = clientOf(world, { service: 'billing', decoupled })
    for (const index of upTo(25)) {
      void emit('paid', index)
      await world.sleep(2_000)
    }
    await world.sleep(10_000)
    expect(logged).toHaveLength(2)
    const { server } = listening(world, 2, 'paid')
    await emit('paid', 25)
    await world.sleep(2_000)
    expect(counted()).toBe(25)
    await world.as(2, () => server.close())
    void emit('paid', 26)
    await world.sleep(10_000)
    expect(counted()).toBe(26)
  }))

it('ends the log although other events keep succeeding', () =>
  simulated(async (world) => {
    const { emit } = clientOf(world, { service: 'billing' })
    const logged = captureLog(() => void emit('log', 1n))
    listening(world, 2, 'paid')
    void emit('log', 1n)
    for (const index of upTo(40)) await Promise.all([emit('paid', index), world.sleep(500)])
    expect(logged).toHaveLength(1)
  }))

it('ends the log although each line reaches three instances without a handler', () =>
  simulated(async (world) => {
    const { emit } = clientOf(world, { service: 'billing', fanOut: true })
    const logged = captureLog(() => void emit('log', 1))
    for (const pid of [2, 3, 4]) listening(world, pid, 'paid')
    await world.sleep(500)
    void emit('log', 1)
    for (const index of upTo(20)) await Promise.all([emit('paid', index), world.sleep(500)])
    expect(logged).toHaveLength(3)
  }))

it('names an unknown pattern a minute after a flood of others', () =>
  simulated(async (world) => {
    const logged = captureLog()
    const { emit } = clientOf(world, { service: 'billing' })
    listening(world, 2, 'paid')
    for (const index of upTo(33)) await emit(`unknown ${index}`, 1)
    await world.sleep(61_000)
    await emit('typo', 1)
    expect(logged.at(-1)).toContain('"typo"')
  }))
