/** Keys between a Python node, which was written from docs/appendix/wire.md, and nodes of this library. */
import { type ClusterNode, type NodeEvent, createNode } from 'rx-cluster'
import { PYTHON, PythonNode, stopAll } from './python-node.ts'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { filter, firstValueFrom } from 'rxjs'
import { writeFileSync } from 'node:fs'
import { formatKey } from '../../src/common/keys/key-text.ts'
import { generateKeyPair } from '../../src/common/keys/x25519.ts'
import { join } from 'node:path'
import { spawnSync } from 'node:child_process'
import { tempFolder } from '../../tools/harness/temp-folder.js'

const IMPORTS = 'import nacl, zmq, sys; sys.exit(not zmq.has("curve"))'
const HAS_KEYS = PYTHON !== undefined && spawnSync(PYTHON, ['-c', IMPORTS]).status === 0
const NOTE = HAS_KEYS ? '' : ' (skipped: no python3 with zmq, msgpack and nacl)'
const pairs = [1, 2, 3].map(() => {
  const { publicKey, secretKey } = generateKeyPair()
  return { publicKey: formatKey(publicKey), secretKey: formatKey(secretKey) }
})
const keysOf = (pid: number) => pairs[pid - 1]!

describe.skipIf(!HAS_KEYS)(`a Python node with keys${NOTE}`, () => {
  const nodes: ClusterNode[] = []
  const directory = tempFolder()
  const keyFile = join(directory, 'node-2.key')

  beforeAll(() => {
    writeFileSync(keyFile, keysOf(2).secretKey, { mode: 0o600 })
  })

  afterEach(async () => {
    await stopAll()
    await Promise.all(nodes.splice(0).map((node) => node.close()))
  })

  /** Opens node 1, with its key or that of another node. */
  async function openNode(owner: number): Promise<{ node: ClusterNode; endpoint: string }> {
    const { publicKey, secretKey } = keysOf(owner)
    const bind = 'tcp://127.0.0.1:0'
    const self = { pid: 1, endpoint: 'tcp://127.0.0.1:1', bind, publicKey }
    const config = { cluster: 'orders', closeTimeoutMs: 100, peers: [self] }
    const node = await createNode(config, 1, { secretKey })
    nodes.push(node)
    return { node, endpoint: await firstValueFrom(node.bound()) }
  }

  /** Starts node 2, which expects that nodes 1 and 3 have their keys. */
  function startPython(endpoint: string): PythonNode {
    const keys = [1, 3].flatMap((pid) => ['--public-key', `${pid}=${keysOf(pid).publicKey}`])
    const peers = ['--peer', `1=${endpoint}`, '--peer', '3=tcp://127.0.0.1:1']
    const secret = ['--key-file', keyFile]
    return new PythonNode(
      '--pid',
      '2',
      '--cluster',
      'orders',
      ...peers,
      ...secret,
      ...keys,
      '--echo',
    )
  }

  it('proves its pid, and gets an envelope and its receipt in both directions', async () => {
    const { node, endpoint } = await openNode(1)
    const two = startPython(endpoint)
    node.addPeer({ pid: 2, endpoint: await two.endpoint(), publicKey: keysOf(2).publicKey })
    const echo = firstValueFrom(node.inbox)
    await firstValueFrom(node.deliver({ pid: 2, msg: 'hello' }))
    expect(await echo).toMatchObject({ pid: 2, msg: 'hello' })
    await two.line('delivered')
  })

  it('refuses a member that says it is another pid', async () => {
    const { node, endpoint } = await openNode(3)
    const two = startPython(endpoint)
    const isRefusal = ({ type }: NodeEvent): boolean => type === 'refused-by-peer'
    const refusal = firstValueFrom(node.events.pipe(filter(isRefusal)))
    node.addPeer({ pid: 2, endpoint: await two.endpoint(), publicKey: keysOf(2).publicKey })
    expect(await refusal).toMatchObject({ pid: 2, reason: 'not-proven' })
    expect(await two.line('refused-peer')).toMatchObject({ pid: 1, reason: 'not-proven' })
  })
})
