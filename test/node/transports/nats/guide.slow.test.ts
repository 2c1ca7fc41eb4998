/** Follows the NATS guide with the packed package and the shipped server config. */
import { exec, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect, promisify } from 'node:util'
import { nkeys } from '@nats-io/transport-node'
import { firstValueFrom } from 'rxjs'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { natsTransport } from 'rx-cluster/nats'
import { fileStorage, openStore } from 'rx-cluster/raft'
import type { Transport } from '../../../../src/common/ports/transport.ts'
import { absolute } from '../../../docs/documents.ts'
import { fencesOf } from '../../../docs/fences.ts'
import { createPackedProject } from '../../../docs/packed-project.ts'
import {
  client,
  collect,
  configOf,
  deliver,
  eventually,
  failure,
  open,
  server,
  startNats,
  withNats,
} from './servers.ts'

const fences = fencesOf(readFileSync(absolute('docs/running/nats.md'), 'utf8'))
const blocks = (kind: string) => fences.filter(({ info }) => info === kind).map(({ body }) => body)

withNats('the NATS guide', () => {
  let folder: string
  let nats: { url: string; close(): void }
  const path = (name: string) => join(folder, name)
  const read = (name: string) => readFileSync(path(name), 'utf8').trim()
  const run = async (script: string) => {
    const command = `"${process.execPath}" --no-addons node_modules/rx-cluster/dist/cli/main.js`
    return (
      await promisify(exec)(`set -e\n${script.replaceAll('npx rx-cluster', command)}`, {
        cwd: folder,
      })
    ).stdout
  }
  const userOf = (pid: number) =>
    client(nats.url, {
      user: `node-${pid}`,
      pass: read(`node-${pid}.password`),
      tls: { caFile: path('server.crt'), host: '127.0.0.1' },
    })

  beforeAll(async () => {
    folder = createPackedProject(['@nats-io/transport-node'])
    const exported = await run(`${blocks('sh')[0]}\n${blocks('sh')[1]}\nenv | grep '^NODE_[0-9]*_PASSWORD'`)
    const env = Object.fromEntries(
      exported
        .trim()
        .split('\n')
        .map((line) => line.split('=')),
    )
    nats = await startNats(read('nats-server.conf'), { cwd: folder, env })
    writeFileSync(path('cluster.json'), blocks('json')[0]!.replace('4222', new URL(nats.url).port))
  })
  afterAll(() => {
    nats?.close()
    rmSync(folder, { recursive: true })
  })

  it('waits for a server that starts late', { timeout: 120_000 }, async () => {
    const late = await server()
    await late.kill()
    writeFileSync(path('patient.mjs'), blocks('ts no-run')[1]!.replace('4222', new URL(late.url).port))
    const child = spawn(process.execPath, ['--no-addons', 'patient.mjs'], { cwd: folder })
    onTestFinished(() => void child.kill('SIGKILL'))
    expect(`${await once(child.stderr, 'data')}`).toContain('cannot connect to NATS')
    await late.start()
    expect(`${await once(child.stdout, 'data')}`).toContain('has joined')
  })

  it.each([
    ['plain', '', blocks('ts no-run')[0]!],
    ['secured', blocks('text')[0]!, blocks('ts no-run')[2]!],
  ])('runs two instances on a %s server, which SIGTERM ends', { timeout: 120_000 }, async (_, settings, program) => {
    const shop = await startNats(settings, { cwd: folder, env: { SHOP_PASSWORD: read('shop.password') } })
    onTestFinished(() => shop.close())
    writeFileSync(path('instance.mjs'), program.replace('4222', new URL(shop.url).port))
    const children = []
    for (const peers of [0, 1]) {
      const child = spawn(process.execPath, ['--no-addons', 'instance.mjs'], { cwd: folder })
      onTestFinished(() => void child.kill('SIGKILL'))
      expect(`${await once(child.stdout, 'data')}`).toContain(`has ${peers} peers`)
      children.push(child)
    }
    const exits = children.map((child) => (child.kill('SIGTERM'), once(child, 'exit')))
    expect((await Promise.all(exits)).map(([code]) => code)).toEqual([0, 0])
  })

  it('runs check, up and store', { timeout: 120_000 }, async () => {
    const two = await open(path('cluster.json'), 2)
    const received = collect(two.inbox)
    expect(await run(blocks('sh')[2]!)).toContain('Nodes connect through NATS, with TLS')
    expect(received).toMatchObject([{ pid: 1, msg: 'hello' }])
    const nodes = [await open(path('cluster.json'), 1), two, await open(path('cluster.json'), 3)]
    const stores = nodes.map((node) =>
      openStore(node, {
        group: 'store',
        members: [1, 2, 3],
        storage: fileStorage(path(`data-${node.pid}`)),
      }),
    )
    await firstValueFrom(stores[0]!.put('color', 'green'))
    expect(await run('npx rx-cluster store get cluster.json color --group store')).toContain(
      'green',
    )
  })

  it("lets no user publish or subscribe to another pid's subjects", async () => {
    const three = await userOf(3)
    const denied: string[] = []
    void (async () => {
      for await (const status of three.status())
        if (status.type === 'error') denied.push(status.error.message)
    })()
    const seen: string[] = []
    const patterns = ['>', 'rxc.orders.*.2.>', 'rxc.orders.1.*.>', 'rxc.orders.*.2.m.2']
    for (const pattern of [...patterns, 'rxc.orders.*.all.>', 'rxc.orders.*.3.m.*']) {
      three.subscribe(pattern, {
        callback: (error, { subject }) => void (error ?? seen.push(subject)),
      })
    }
    const subjects = ['rxc.orders.1.2.b.node-2', 'rxc.orders.1.all.t.news.x']
    for (const subject of subjects) three.publish(subject)
    await eventually(() =>
      expect(denied).toEqual(
        [...patterns, ...subjects].map((one) => expect.stringContaining(`"${one}"`)),
      ),
    )

    const transport = natsTransport(await userOf(1))
    const [one, two] = [
      await open(path('cluster.json'), 1, { transport }),
      await open(path('cluster.json'), 2),
    ]
    two.inbox.subscribe()
    await deliver(one, 2, 'private')
    for (const subject of ['m.2', 'm.3']) transport.bus!(one).publish(subject, Buffer.from('page'))
    await eventually(() => expect(seen).toEqual(['rxc.orders.1.3.m.3']))
  })

  it('lets no node claim another pid than that of its user', async () => {
    const real = natsTransport(await userOf(3))
    await expect(open(path('cluster.json'), 1, { transport: real })).rejects.toMatchObject(
      failure('BIND_FAILED', 'no permission to subscribe to rxc.orders.\\*.1.>'),
    )
    // Its subjects say 3, and its HELLO says 1.
    const self = { cluster: 'orders', pid: 3 }
    const transport: Transport = {
      ...real,
      bind: (at, options, handler) => real.bind(at, { ...options, self }, handler),
      connect: (to, options, handler) => real.connect(to, { ...options, self }, handler),
    }
    const two = await open(path('cluster.json'), 2)
    const [received, events] = [collect(two.inbox), collect(two.events)]
    const wrong = await open(path('cluster.json'), 1, { transport, closeTimeoutMs: 0 })
    wrong.outbox.next({ pid: 2, msg: 'from 1' })
    await eventually(() => expect(JSON.stringify(events)).toContain('not-proven'))
    expect(received).toEqual([])
  })

  it('names a wrong password, an unknown CA and a wrong host name, but no secret', async () => {
    const caFile = path('server.crt')
    const user = { user: 'node-1', passwordFile: path('node-2.password') }
    const error = await open(configOf(nats.url, [1], { ...user, caFile }), 1).catch(
      (thrown) => thrown,
    )
    expect(error).toMatchObject(failure('NOT_ADMITTED', 'refused the user "node-1"'))
    expect(inspect(error, { depth: 9 })).not.toContain(read('node-2.password'))
    await expect(open(configOf(nats.url, [1], user), 1)).rejects.toMatchObject(
      failure('TRANSPORT_UNAVAILABLE', 'self.signed'),
    )
    const misnamed = configOf(nats.url.replace('127.0.0.1', 'localhost'), [1], { ...user, caFile })
    await expect(open(misnamed, 1)).rejects.toMatchObject({ code: 'TRANSPORT_UNAVAILABLE' })
  })

  it('accepts an NKey seed as credsFile, and refuses other text', async () => {
    const pair = nkeys.createUser()
    const { url } = await server(`authorization { users: [{ nkey: ${pair.getPublicKey()} }] }`)
    writeFileSync(path('user.nk'), pair.getSeed(), { mode: 0o600 })
    await open(configOf(url, [1], { credsFile: path('user.nk') }), 1)
    writeFileSync(path('both.nk'), `${Buffer.from(pair.getSeed())}\n${pair.getPublicKey()}\n`, {
      mode: 0o600,
    })
    await open(configOf(url, [3], { credsFile: path('both.nk') }), 3)
    await expect(
      open(configOf(url, [2], { credsFile: path('node-1.password') }), 2),
    ).rejects.toMatchObject({ code: 'KEY_INVALID' })
  })

  it('lets a process end after a server has not answered', async () => {
    const hanging = await server()
    hanging.stop()
    writeFileSync(path('hanging.json'), JSON.stringify(configOf(hanging.url)))
    const program =
      "import('rx-cluster').then((rx) => rx.createNode('hanging.json', 1)).catch(console.log)"
    expect(await run(`"${process.execPath}" -e "${program}"`)).toMatch(/\(timeout\).*connection limit/)
  })

  it('names the missing client package', async () => {
    rmSync(path('node_modules/@nats-io'), { recursive: true })
    await expect(run('npx rx-cluster up cluster.json 1 </dev/null')).rejects.toThrow(
      'npm install @nats-io/transport-node',
    )
  })
})
