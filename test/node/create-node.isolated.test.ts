/** createNode over real sockets: its arguments, and what its errors advise. */
import { writeFile } from 'node:fs/promises'
import { lookup } from 'node:dns/promises'
import { hostname } from 'node:os'
import { pathToFileURL } from 'node:url'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { join } from 'node:path'
import { firstValueFrom } from 'rxjs'
import { freePorts } from '../../tools/harness/ports.js'
import { generateClusterSecret } from '../../src/common/keys/cluster-secret.ts'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import type { ConfigInput } from '../../src/node/config/config-input.ts'
import { createNode } from '../../src/node/create-node.ts'
import { isClusterError } from '../../src/common/model/cluster-error.ts'
import { IS_WINDOWS } from '../support/windows.ts'

let directory: string
beforeEach(() => void (directory = tempFolder()))

const configWith = (endpoint: string, bind?: string): ConfigInput => ({
  peers: [{ pid: 1, endpoint, bind }],
  insecure: true,
})

/** Returns the text of the error that `createNode` rejects with. */
async function errorText(config: unknown, pid: unknown = 1): Promise<string> {
  try {
    await (await createNode(config as ConfigInput, pid as number)).close()
  } catch (error) {
    if (!isClusterError(error)) throw error
    return `${error.code}: ${error.message}`
  }
  return 'no error'
}

describe('createNode', () => {
  it('takes a path, a file: URL and an object', async () => {
    const config = configWith('tcp://127.0.0.1:1', 'tcp://127.0.0.1:0')
    const path = join(directory, 'config.json')
    await writeFile(path, JSON.stringify({ $schema: './config.schema.json', ...config }))
    for (const source of [path, pathToFileURL(path), config]) {
      const node = await createNode(source, 1)
      expect(node.pid).toBe(1)
      await node.close()
    }
  })

  it('loads no addon for inproc://, and names a runtime that the addon would end', async () => {
    const program = `
      import { createNode } from '${new URL('../../dist/index.js', import.meta.url)}'
      import { firstValueFrom } from 'rxjs'
      process.versions.bun = '1'
      const peers = [1, 2].map((pid) => ({ pid, endpoint: 'inproc://' + pid }))
      const [one, two] = await Promise.all(peers.map(({ pid }) => createNode({ peers }, pid)))
      await firstValueFrom(one.ready())
      await createNode({ endpoint: 'tcp://127.0.0.1:1' }, 3).catch(({ code }) => console.log(code))
      one.addPeer({ pid: 3, endpoint: 'tcp://127.0.0.1:1' })
      one.events.subscribe(({ pid, reason }) => pid === 3 && reason && (console.log(reason), one.close(), two.close()))`
    const { execFileSync } = await import('node:child_process')
    const args = ['--no-addons', '--input-type=module', '-e', program]
    const output = execFileSync(process.execPath, args, { encoding: 'utf8', timeout: 50_000 })
    expect(output).toMatch(/^TRANSPORT_UNAVAILABLE\n.* do not work on Bun/)
  })

  it('says what to pass for a pid that is text, or missing', async () => {
    const config = configWith(`ipc://${directory}/1`)
    expect(await errorText(config, '1')).toMatch(/^INVALID_ARGUMENT: pid: .* got "1": pass Number/)
    const missing = await createNode(config, undefined as never).catch(String)
    expect(missing).toMatch(/\[INVALID_ARGUMENT\].*got nothing/)
  })

  it('says that JSON is no path', async () => {
    const text = JSON.stringify(configWith(`ipc://${directory}/1`))
    expect(await errorText(text)).toMatch(/^CONFIG_UNREADABLE: .*JSON\.parse\(text\) instead$/)
  })
})

describe('an address that cannot be bound', () => {
  it.each([
    ['tcp://node-1.invalid:6351', 'node-1.invalid does not resolve to'],
    // TEST-NET-1 of RFC 5737: no machine has it.
    ['tcp://192.0.2.1:6351', '192.0.2.1 is not'],
  ])(
    'is not an address of this machine: %s, and the error advises bind',
    async (endpoint, problem) => {
      const text = await errorText(configWith(endpoint))
      expect(text).toMatch(/^BIND_FAILED: cannot listen at tcp:/)
      expect(text).toContain(`${problem} an address of this machine: set this node's bind address`)
      expect(text).toContain('"tcp://*:6351"')
    },
  )

  it('is in a directory that does not exist, which the error names', async ({ skip }) => {
    skip(IS_WINDOWS, 'ipc:// needs the sockets of Unix')
    const text = await errorText(configWith(`ipc://${directory}/none/1`))
    expect(text).toContain(`the directory ${directory}/none does not exist: create it first`)
  })

  it('is a path that is too long, and the error counts its bytes', async () => {
    const text = await errorText(configWith(`ipc:///tmp/${'p'.repeat(120)}`))
    expect(text).toMatch(
      /^CONFIG_INVALID: .*peers\[0\]\.endpoint: expected a path of at most 107 bytes, got 125 bytes/s,
    )
  })
})

it('advises what to do where ZeroMQ cannot be loaded: a bundle, or another platform', async () => {
  vi.resetModules()
  vi.doMock('zeromq', () => {
    throw new Error('no addon')
  })
  const fresh = await import('../../src/node/create-node.ts')
  const failed = await fresh.createNode(configWith(`ipc://${directory}/1`), 1).catch(String)
  vi.doUnmock('zeromq')
  vi.resetModules()
  expect(failed).toMatch(/\[TRANSPORT_UNAVAILABLE\].*is bundled, mark zeromq as external/)
  expect(failed).toMatch(/install zeromq again on this platform/)
})

it.for([
  ['tcp', { hardened: false }],
  ['tcp', { hardened: true }],
  ['tls', {}],
] as const)('a node listens at the name of its machine over %s with %o', async ([scheme, options], { skip }) => {
  const found = await lookup(hostname(), { family: 4 }).catch(() => undefined)
  if (found === undefined) skip('the name of this machine does not resolve')
  const [port] = await freePorts(1)
  const peers = [{ pid: 1, endpoint: `${scheme}://${hostname()}:${port}` }]
  await using node = await createNode({ peers }, 1, { ...options, clusterSecret: generateClusterSecret() })
  expect(await firstValueFrom(node.bound())).toBe(`${scheme}://${found?.address}:${port}`)
})
