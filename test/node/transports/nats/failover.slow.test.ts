/** Servers that are absent, hang, reset or are slow. `faults -- nats-clients` runs this with other clients. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, type Socket, connect as connectTcp, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '@nats-io/transport-node'
import { firstValueFrom } from 'rxjs'
import { type TestContext, it } from 'vitest'
import { type ConfigInput, type NodeOptions, createNode } from 'rx-cluster'
import { natsTransport } from 'rx-cluster/nats'
import { testAuthority } from '../certificates.ts'
import { collect, configOf, deliver, eventually, failure, startNats, withNats } from './servers.ts'

const ca = await testAuthority([1])
const own = await ca.issue('IP:127.0.0.1')
const expired = await ca.issue('DNS:client', { days: 0 })
const TLS = `cert_file: "${own.certFile}", key_file: "${own.keyFile}", ca_file: "${own.caFile}"`
const portOf = (url: string) => Number(new URL(url).port)

/** The tests mostly wait, so they run together, and each ends its own parts. */
function partsOf({ onTestFinished }: TestContext) {
  return {
    server: async (settings = '') => {
      const started = await startNats(settings)
      onTestFinished(() => started.close())
      return started
    },
    open: async (config: ConfigInput, pid: number, options?: NodeOptions) => {
      const node = await createNode(config, pid, options)
      onTestFinished(() => node.close())
      return node
    },
    proxy: async (url: string, join: (near: Socket, far: Socket) => void) => {
      const listener = createServer((near) => {
        const far = connectTcp(portOf(url), '127.0.0.1')
        for (const one of [near, far]) {
          one
            .on('error', () => undefined)
            .on('close', () => [near, far].map((end) => end.destroy()))
        }
        join(near, far)
      })
      onTestFinished(() => void listener.close())
      await once(listener.listen(0, '127.0.0.1'), 'listening')
      return `nats://127.0.0.1:${(listener.address() as AddressInfo).port}`
    },
    /** Runs node 2 in a process of its own. It prints each message. */
    child: async (config: object, more = '', env = {}) => {
      const program = `
        import { createNode } from '${new URL('../../../../dist/index.js', import.meta.url)}'
        const node = await createNode(${JSON.stringify(config)}, 2)
        node.inbox.subscribe(({ msg }) => console.log(msg))
        console.log('open')
        ${more}`
      const args = ['--no-warnings', '--input-type=module', '-e', program]
      const started = spawn(process.execPath, args, { env: { ...process.env, ...env } })
      onTestFinished(() => void started.kill('SIGKILL'))
      const lines: string[] = []
      for (const stream of [started.stdout, started.stderr]) {
        stream.on('data', (text) => lines.push(...String(text).trim().split('\n')))
      }
      await eventually(() => lines.includes('open') || Promise.reject(new Error(`${lines}`)))
      return Object.assign(started, { lines })
    },
  }
}

async function throttle(from: Socket, to: Socket, bytesPerMs: number) {
  from.on('data', async (chunk) => {
    to.write(chunk)
    from.pause()
    await sleep(chunk.length / bytesPerMs)
    from.resume()
  })
}

withNats('a node on NATS', { concurrent: true, timeout: 120_000 }, () => {
  it('uses a server that was down at its start', async (context) => {
    const { server, open } = partsOf(context)
    const [first, second] = [await server(), await server()]
    await second.kill()
    // The client tries the servers in random order. Each of these has a connection of its own.
    const pids = [2, 3, 4, 5, 6, 7, 8, 9]
    const nodes = await Promise.all(
      pids.map((pid) =>
        open(configOf('', [1, pid], { servers: [first.url, second.url], user: `u${pid}` }), pid),
      ),
    )
    await second.start()
    await first.kill()
    await open(configOf(second.url, [1, ...pids]), 1)
    const states = () => nodes.map(({ links }) => links.value.get(1)?.state)
    await eventually(() => context.expect(states()).toEqual(pids.map(() => 'up')))
  })

  it("leaves a hanging server on the application's connection, although that is full", async (context) => {
    const { server, open } = partsOf(context)
    const [first, second] = [await server(), await server()]
    const servers = [first.url, second.url]
    // With this timeout, a second attempt at the hanging server would outlast the test.
    const connection = await connect({
      servers,
      noRandomize: true,
      pingInterval: 1_000,
      timeout: 100_000,
    })
    context.onTestFinished(() => connection.close())
    const one = await open(configOf(second.url), 1, { transport: natsTransport(connection) })
    await open(configOf(second.url), 2)
    first.stop()
    for (let count = 0; count < 30; count++) connection.publish('bulk', new Uint8Array(1e6))
    await eventually(() => context.expect(one.links.value.get(2)?.state).toBe('up'))
  })

  it('survives resets while the client reads its certificates', async (context) => {
    const { server, open, proxy, child } = partsOf(context)
    const { url } = await server(`tls { ${TLS} }`)
    const sockets: Socket[] = []
    const through = await proxy(url, (near, far) => {
      if ([2, 3].includes(sockets.push(near))) {
        far.once('data', (greeting) =>
          near.write(greeting, () => setTimeout(() => near.resetAndDestroy(), 20)),
        )
      } else near.pipe(far).pipe(near)
    })
    // Its only thread for files is always busy, so a read takes longer than the reset.
    const busy = `const { scrypt } = await import('node:crypto')
      const hash = () => scrypt('a', 'b', 32, hash)
      process.stdin.once('data', hash)`
    const { caFile } = own
    const two = await child(configOf(through, [1, 2], { caFile }), busy, {
      UV_THREADPOOL_SIZE: '1',
    })
    two.stdin.write('\n')
    sockets[0]!.destroy()
    await eventually(() => context.expect(sockets.length > 3 || two.exitCode !== null).toBe(true))
    context.expect(two.lines).toEqual(['open'])
    await deliver(await open(configOf(url, [1, 2], { caFile }), 1), 2, 'alive')
  })

  it('reconnects after the server has ended it as stale', async (context) => {
    const { server, open, child } = partsOf(context)
    const { url } = await server('ping_interval: "300ms"\nping_max: 1')
    const two = await child(configOf(url))
    two.kill('SIGSTOP')
    await sleep(4_000)
    two.kill('SIGCONT')
    const receipt = await deliver(await open(configOf(url), 1), 2, 'alive')
    context.expect(receipt.pid).toBe(2)
  })

  it.for(['up', 'down'])(
    'keeps its connection and links while its %slink is full',
    async (way, context) => {
      const { server, open, proxy } = partsOf(context)
      const { url } = await server()
      let connections = 0
      const through = await proxy(url, (near, far) => {
        connections++
        const [from, to] = way === 'up' ? [near, far] : [far, near]
        void throttle(from, to, 500)
        to.pipe(from)
      })
      // Upwards, the first windows alone take longer than any ping may.
      const [count, bytes] = way === 'up' ? [100, 65_000] : [6, 1_100_000]
      const pids = Array.from({ length: count }, (_, index) => index + 2)
      const connect = 'lazy'
      const one = await open(configOf(through, [1, ...pids]), 1, { connect })
      const others = await Promise.all(
        pids.map((pid) => open(configOf(url, [1, pid]), pid, { connect })),
      )
      const events = [one, ...others].map((node) => (node.inbox.subscribe(), collect(node.events)))
      const msg = new Uint8Array(bytes)
      await Promise.all(
        others.map((other) =>
          way === 'up' ? deliver(one, other.pid, msg) : deliver(other, 1, msg),
        ),
      )
      const downs = events.flat().filter((event) => event.type === 'link' && event.state === 'down')
      context.expect([connections, downs]).toEqual([1, []])
    },
  )

  it('reaches the replacement of a frozen process, and stays with it when that thaws', async (context) => {
    const { server, open, child } = partsOf(context)
    const nats = await server()
    const one = await open(configOf(nats.url), 1)
    const old = await child(configOf(nats.url))
    await firstValueFrom(one.ready())
    await deliver(one, 2, 'first')
    old.kill('SIGSTOP')
    const next = await child(configOf(nats.url))
    await eventually(async () => {
      await deliver(one, 2, 'second')
      context.expect(next.lines).toContain('second')
    })
    old.kill('SIGCONT')
    // Both processes answer a new connection, and the older one is made to answer first.
    next.kill('SIGSTOP')
    const side = one.channel('side')
    const events = collect(one.events)
    side.outbox.next({ pid: 2, msg: 'opens a connection', ttlMs: 60_000 })
    await sleep(50)
    next.kill('SIGCONT')
    await eventually(() => context.expect(JSON.stringify(events)).toContain('no-channel'))
    await deliver(one, 2, 'third')
    context.expect(old.lines).not.toContain('third')
    await eventually(() => context.expect(next.lines).toContain('third'))
  })

  it('sends a token, and names a wrong one without repeating it', async (context) => {
    const { server, open } = partsOf(context)
    const { url } = await server('authorization { token: "right" }')
    const withToken = (token: string, pid: number) => {
      const tokenFile = join(ca.folder, `token-${pid}`)
      writeFileSync(tokenFile, `${token}\n`, { mode: 0o600 })
      return open(configOf(url, [1, 2], { tokenFile }), pid)
    }
    await withToken('right', 1)
    const error = await withToken('hunter2', 2).catch((thrown) => thrown)
    context.expect(error).toMatchObject(failure('NOT_ADMITTED', 'refused the token'))
    context.expect(error.message).not.toContain('hunter2')
  })

  it.for([
    ['expired at', expired],
    ['set nats.certFile', { caFile: own.caFile }],
  ] as const)('names a refused client certificate: %s', async ([text, files], context) => {
    const { server, open } = partsOf(context)
    const { url } = await server(`tls { ${TLS}, verify: true, timeout: 10 }`)
    await context
      .expect(open(configOf(url, [1], files), 1))
      .rejects.toMatchObject(failure('TRANSPORT_UNAVAILABLE', text))
  })
})
