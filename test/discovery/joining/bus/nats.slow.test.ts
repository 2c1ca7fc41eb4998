/** `joinCluster` on a real NATS server, with the integrations and the commands. */
import 'reflect-metadata'
import { execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect, promisify } from 'node:util'
import * as rx from 'rx-cluster'
import { ClusterClient, ClusterServer } from 'rx-cluster/nestjs'
import { fileStorage, openStore } from 'rx-cluster/raft'
import { createAdapter } from 'rx-cluster/socket.io'
import { filter, firstValueFrom } from 'rxjs'
import { Server } from 'socket.io'
import { expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { withDirectory } from '../../../../tools/harness/temp-folder.js'
import { authorization, eventually, failure, server, withNats } from '../../../node/transports/nats/servers.ts'

const optionsOf = (url: string) => ({ cluster: 'shop', nats: { servers: [url] }, closeTimeoutMs: 500 })

async function join(url: string, options: Partial<rx.JoinOptions> = {}) {
  const node = await rx.joinCluster({ ...optionsOf(url), ...options })
  onTestFinished(() => node.close())
  return node
}

withNats('instances on NATS', { timeout: 90_000 }, () => {
  it('keeps messages and Nest events through an outage of the server', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
    onTestFinished(() => warn.mockRestore())
    const nats = await server()
    const [node, other] = await Promise.all([join(nats.url), join(nats.url)])
    expect(warn.mock.calls).toEqual([])
    const News = rx.defineTopic({ name: 'news', value: z.number() })
    const heard = { messages: [] as number[], events: [] as number[] }
    const missed = vi.fn()
    rx.listen(other, News, 'a', { missed }).subscribe(({ msg }) => heard.messages.push(msg))
    const mailer = new ClusterServer({ node: other, service: 'mailer' })
    mailer.addHandler('sale', async (value: number) => void heard.events.push(value), true)
    await new Promise((resolve) => mailer.listen(resolve))
    const client = new ClusterClient({ node })
    const send = (value: number) => {
      rx.publishOne(node, News, 'a', value)
      return firstValueFrom(client.emit('sale', value), { defaultValue: undefined })
    }
    await send(1)
    await eventually(() => expect(heard.messages).toEqual([1]))
    await nats.kill()
    await send(2)
    await sleep(12_000)
    await send(3)
    await nats.start()
    await eventually(() => expect(heard).toEqual({ messages: [1, 2, 3], events: [1, 2, 3] }))
    expect(missed).not.toHaveBeenCalled()
  })

  it.each([
    [{ USER: 'shop', PASSWORD: 'hunter2\n' }, 'RX_CLUSTER_NATS_PASSWORD ends with a newline'],
    [{ TOKEN: 'hunter2\r\n' }, 'RX_CLUSTER_NATS_TOKEN ends with a newline'],
    [{ USER: 'shop', PASSWORD: '' }, 'The password is empty'],
    [{ USER: 'node-{pid}', PASSWORD: 'hunter2' }, /"node-0".*RX_CLUSTER_NATS_USER contains \{pid\}/],
    [{ USER: 'shop', PASSWORD: 'hunter22' }, /whichever the server requires$/],
  ])('explains the refused login %j, and repeats no secret', async (variables, advice) => {
    const { url } = await server('authorization { user: shop, password: hunter2 }')
    for (const [name, value] of Object.entries(variables)) vi.stubEnv(`RX_CLUSTER_NATS_${name}`, value)
    onTestFinished(() => void vi.unstubAllEnvs())
    const error = await join(url).catch((thrown: unknown) => thrown)
    expect(error).toMatchObject(failure('NOT_ADMITTED', advice))
    expect(inspect(error, { depth: 9 })).not.toContain('hunter2')
  })

  it('names the subjects that its user must be allowed', async () => {
    const { url } = await server(authorization('shop', { one: [1] }, 'secret'))
    vi.stubEnv('RX_CLUSTER_NATS_PASSWORD', 'secret')
    onTestFinished(() => void vi.unstubAllEnvs())
    const joined = join(url, { cluster: 'shop.eu', nats: { servers: [url], user: 'one' } })
    await expect(joined).rejects.toMatchObject(failure('BIND_FAILED', 'subscribe to rxc.shop%2eeu.>$'))
  })

  it('names a missing server once in the error of a call', async () => {
    const nats = await server()
    const [node, other] = [await join(nats.url), await join(nats.url)]
    const Ask = rx.defineRequest({ name: 'ask', request: z.number(), reply: z.number() })
    const Feed = rx.defineStream({ name: 'feed', request: z.number(), value: z.number() })
    await nats.stop()
    await firstValueFrom(node.links.pipe(filter((links) => links.get(other.pid)?.state === 'down')))
    const options = { timeoutMs: 500 }
    for (const call of [rx.request(node, other.pid, Ask, 0, options), rx.observe(node, other.pid, Feed, 0, options)]) {
      const message = String(await firstValueFrom<unknown>(call).catch((error: unknown) => error))
      expect(message.match(/NATS server/g), message).toHaveLength(1)
    }
  })

  it.each([
    ['EACCES', 'not allowed', true],
    ['EIO', 'the list of permissions is unreadable', false],
  ])('advises on subjects by the code %s, and not by the text "%s"', async (code, text, isAdvised) => {
    const transport = rx.memoryTransport({ microtask: queueMicrotask })
    const bind = transport.bind.bind(transport)
    transport.bus = () => ({ maxBytes: 16_384, publish: () => undefined, subscribe: () => () => undefined })
    transport.bind = (endpoint, options, handler) => {
      handler.bound = () => handler.failed(Object.assign(new Error(text), { code }))
      return bind(endpoint, options, handler)
    }
    const error = await join('', { nats: {}, transport, insecure: true }).catch((thrown: unknown) => thrown)
    expect(error).toMatchObject({ code: 'BIND_FAILED' })
    expect(String(error).includes('Allow the user')).toBe(isAdvised)
  })

  it('reads the variables only with the option', async () => {
    vi.stubEnv('RX_CLUSTER_NATS_SERVERS', (await server()).url)
    onTestFinished(() => void vi.unstubAllEnvs())
    const transport = rx.memoryTransport({ microtask: queueMicrotask })
    const nodes = [await join('', { nats: {} }), await join('', { nats: undefined, host: '127.0.0.1', transport })]
    const bound = await Promise.all(nodes.map((node) => firstValueFrom(node.bound())))
    expect(bound.map((endpoint) => endpoint.split(':')[0])).toEqual(['nats', 'tcp'])
  })

  it('hosts a store, which a command reads, and refuses the twin of its member', () =>
    withDirectory(async (folder: string) => {
      const { url } = await server()
      const node = await join(url, { pid: 1 })
      const store = await openStore(node, { group: 'store', members: [1], storage: fileStorage(folder) })
      await firstValueFrom(store.put('colour', 'green'))
      const command = ['dist/cli/main.js', 'store', 'get', 'join+nats:shop', 'colour']
      const env = { ...process.env, RX_CLUSTER_NATS_SERVERS: url }
      expect((await promisify(execFile)(process.execPath, command, { env })).stdout).toContain('green')
      await expect(join(url, { pid: 1 })).rejects.toMatchObject({ code: 'ADDRESS_IN_USE' })
      await node.close()
    }))

  it('warns of a twin that was frozen at its start', async () => {
    const { url } = await server()
    const twin = fork(new URL('busy-mailer.js', import.meta.url), [JSON.stringify({ ...optionsOf(url), pid: 1 })], { execArgv: [] })
    onTestFinished(() => void twin.kill('SIGKILL'))
    await once(twin, 'message')
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
    onTestFinished(() => warn.mockRestore())
    twin.kill('SIGSTOP')
    await join(url, { pid: 1 })
    twin.kill('SIGCONT')
    await eventually(() => expect(warn.mock.calls.join()).toContain('another process with its pid'))
  })

  it('gives its first messages and Nest events to an instance that is busy for 3 s', async () => {
    const { url } = await server()
    const child = fork(new URL('busy-mailer.js', import.meta.url), [JSON.stringify(optionsOf(url))], { execArgv: [] })
    onTestFinished(() => void child.kill('SIGKILL'))
    await once(child, 'message')
    const node = await join(url)
    child.send('work')
    await once(child, 'message')
    const heard: unknown[] = []
    child.on('message', (what) => heard.push(what))
    rx.publishOne(node, rx.defineTopic({ name: 'news', value: z.number() }), 'a', 1)
    for (const options of [{}, { decoupled: true }, { service: 'mailer', decoupled: true }]) {
      const client = new ClusterClient({ node, ...options })
      client.emit('order.placed', 1).subscribe({ complete: () => void client.close() })
    }
    await eventually(() => expect(heard.toSorted()).toEqual(['event', 'event', 'event', 'message']))
  })

  it('names NATS for a Nest call and for fetchSockets in an outage, and recovers', async () => {
    const nats = await server()
    const [node, other] = await Promise.all([join(nats.url), join(nats.url)])
    const mailer = new ClusterServer({ node: other, service: 'mailer' })
    mailer.addHandler('count', async () => 3)
    await new Promise((resolve) => mailer.listen(resolve))
    const client = new ClusterClient({ node, timeoutMs: 2_000 })
    const [io] = [node, other].map((one) => new Server({ adapter: createAdapter(one) }))
    await firstValueFrom(rx.synced(node))
    expect(await io!.fetchSockets()).toEqual([])
    await nats.kill()
    await eventually(() => expect(node.links.value.get(other.pid)?.state).toBe('down'))
    await expect(firstValueFrom(client.send('count', 1))).rejects.toMatchObject(failure('NOT_SERVED', /NATS/))
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
    onTestFinished(() => warn.mockRestore())
    expect(await io!.fetchSockets()).toEqual([])
    expect(warn.mock.calls.join()).toContain('while NATS is away, Socket.IO requests')
    await nats.start()
    await eventually(async () => expect(await firstValueFrom(client.send('count', 1))).toBe(3))
    expect(await io!.fetchSockets()).toEqual([])
  })
})
