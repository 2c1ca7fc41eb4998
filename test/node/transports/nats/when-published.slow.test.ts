/** `whenPublished` between nodes of `createNode` on a real NATS server. */
import { setTimeout as sleep } from 'node:timers/promises'
import { firstValueFrom } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import * as rx from 'rx-cluster'
import { natsTransport } from 'rx-cluster/nats'
import { client, collect, configOf, eventually, open, server, withNats } from './servers.ts'

const Rows = rx.defineTopic({ name: 'rows', value: z.number() })

function send(node: rx.ClusterNode, timeoutMs = 30_000) {
  rx.publishOne(node, Rows, 'row', 1)
  return rx.whenPublished(node, Rows, { timeoutMs })
}

async function listen(node: rx.ClusterNode) {
  const ready = vi.fn()
  const heard = collect(rx.listen(node, Rows, '>', { ready, missed: () => {} }))
  await eventually(() => expect(ready).toHaveBeenCalled())
  return heard
}

withNats('whenPublished', () => {
  it.each(['eager', 'lazy'] as const)(
    'is true beside peers that are absent, closed, occasional or without topics (%s)',
    async (connect) => {
      const { url } = await server()
      const { peers, ...rest } = configOf(url, [1, 2, 3, 4, 5])
      const admin = { pid: 1_000, endpoint: 'nats://admin', occasional: true }
      const config = { ...rest, connect, peers: [...peers, admin] }
      const [publisher, listener, closing] = await Promise.all(
        [1, 2, 3, 4].map((pid) => open(config, pid)),
      )
      const heard = await listen(listener!)
      await closing!.close()
      expect([await send(publisher!), heard.length]).toEqual([true, 1])
    },
  )

  it.each(['listens to another topic', 'uses no topics'])(
    'is false at most once beside a peer that %s, and has just crashed',
    async (role) => {
      const { url } = await server()
      const config = configOf(url, [1, 2, 3])
      const connection = await client(url)
      const transport = natsTransport(connection)
      const [listener, crashing] = [await open(config, 2), await open(config, 3, { transport })]
      const Other = rx.defineTopic({ name: 'other', value: z.number() })
      if (role !== 'uses no topics') collect(rx.listen(crashing, Other))
      const heard = await listen(listener)
      const publisher = await open(config, 1)
      await firstValueFrom(publisher.ready())
      const probe = await client(url)
      await connection.close()
      // Until the server has noticed the crash, the peer is only silent.
      const ask = () => probe.request('rxc.orders.9.3.probe', '', { timeout: 50 })
      await eventually(() => expect(ask()).rejects.toThrow(/no responders/))
      await send(publisher)
      expect([await send(publisher), heard.length]).toEqual([true, 2])
    },
  )

  it('is false if a peer is subscribed, and does not answer', async () => {
    const { url } = await server()
    const frozen = await client(url)
    frozen.subscribe('rxc.orders.*.2.>')
    await frozen.flush()
    expect(await send(await open(configOf(url), 1))).toBe(false)
  })

  it('stays false while the server is down', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warn.mockRestore())
    const nats = await server()
    const [publisher, listener] = await Promise.all(
      [1, 2].map((pid) => open(configOf(nats.url), pid)),
    )
    const heard = await listen(listener!)
    expect(await send(publisher!)).toBe(true)
    await nats.kill()
    const results: boolean[] = []
    for (; results.length < 5; await sleep(50)) results.push(await send(publisher!, 2_000))
    expect(results).toEqual([false, false, false, false, false])
    await nats.start()
    await eventually(async () =>
      expect([await send(publisher!), heard.length > 6]).toEqual([true, true]),
    )
  })
})
