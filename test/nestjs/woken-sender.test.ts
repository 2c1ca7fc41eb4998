/** The links of a process that has just woken are down, which says nothing about the instances behind them. */
import 'reflect-metadata'
import { ClusterClient, ClusterServer } from 'rx-cluster/nestjs'
import { simulateAsync } from 'rx-cluster/testing'
import { lastValueFrom } from 'rxjs'
import { expect, it } from 'vitest'

const upTo = (length: number) => Array.from({ length }, (_, index) => index)
const limits = { topicBufBytes: 4_900 }

it.each([
  ['emits more than topicBufBytes', 50],
  ['closes', 3],
])('a decoupled client that wakes and %s drops no event while its link returns', (_, count) =>
  simulateAsync({ peers: 2, connected: true, limits }, async (world) => {
    const heard: number[] = []
    const server = world.as(2, (node) => new ClusterServer({ node, service: 'mail' }))
    server.addHandler('sale', async (value: number) => void heard.push(value), true)
    world.as(2, () => server.listen(() => {}))
    const client = world.as(1, (node) => new ClusterClient({ node, service: 'mail', decoupled: true }))
    const emit = (value: number) => world.as(1, () => lastValueFrom(client.emit('sale', value)))
    await world.sleep(500)
    await emit(0)
    await world.sleep(500)
    world.pause(1)
    await world.sleep(20_000)
    world.inject('delay 200ms; reset 1-2; resume 1')
    await world.sleep(400)
    await Promise.all(upTo(count).slice(1).map(emit))
    await world.as(1, () => client.close())
    expect(heard).toEqual(upTo(count))
  }),
)
