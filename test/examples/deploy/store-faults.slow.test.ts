/** The web recipes beside `store.js`, while the store is paused, restarted, and restored into a new group. */
import { chmod } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { freePortRange } from '../../../tools/harness/port-range.js'
import { commandHere, directory } from '../../cli/command.ts'
import { Instance } from './instance.ts'

/** Longer than a lease of the samples, and than the wait before a client warns. */
const OUTAGE_MS = 7_000
const network = `127.${Math.ceil(Math.random() * 250)}.${Math.ceil(Math.random() * 250)}.1`

it(
  'serve again after an outage and a restart of the store, and exit after a restore',
  { timeout: 240_000 },
  async () => {
    await using files = await directory()
    await chmod(files.path, 0o777)
    const port = await freePortRange(64)
    const shared = { CLUSTER_HOST: '127.0.0.1', CLUSTER_PORT: `${port}`, STORE_MEMBERS: '1' }
    async function start(file: string, host: number, variables = {}): Promise<Instance> {
      const instance = new Instance(['node', file], `${network}${host}`, {
        ...shared,
        ...variables,
      })
      onTestFinished(() => void instance.child.kill('SIGKILL'))
      await instance.ready()
      return instance
    }
    const startStore = (folder: string) =>
      start('store.js', 0, { CLUSTER_PID: '1', STORE_DIR: join(files.path, folder) })
    const startClients = () => Promise.all([start('express.js', 1), start('fastify.js', 2)])
    const command = (verb: string) =>
      commandHere(
        'store',
        verb,
        `join:orders:${port}`,
        join(files.path, 'backup.jsonl'),
        '--timeout',
        '60000',
      )
    const read = async (client: Instance) => (await fetch(client.url('/values/lamps'))).json()

    let store = await startStore('former')
    const clients = await startClients()
    const put = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: '9' }
    await fetch(clients[0].url('/values/lamps'), put)

    store.child.kill('SIGSTOP')
    const reads = Promise.all(clients.map(read))
    await sleep(OUTAGE_MS)
    store.child.kill('SIGCONT')
    expect(await reads).toEqual([9, 9])

    await store.terminate()
    store = await startStore('former')
    expect(await Promise.all(clients.map(read))).toEqual([9, 9])

    expect(await command('backup')).toMatchObject({ out: expect.stringContaining('1 key') })
    await store.terminate()
    await startStore('new')
    expect(await command('restore')).toMatchObject({ out: expect.stringContaining('1 key') })
    for (const client of clients) {
      expect((await fetch(client.url('/values/lamps'))).status).toBe(500)
      expect(await client.ended).toMatchObject({ code: 1 })
      expect(client.output).toMatch(/GROUP_REPLACED[^]*"type":"closed"/)
    }
    expect(await Promise.all((await startClients()).map(read))).toEqual([9, 9])
  },
)
