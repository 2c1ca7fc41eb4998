/** Nodes that ask for the members over real sockets, with keys: CURVE and ZAP let them in or not. */
import { afterEach, describe, expect, it } from 'vitest'
import { firstValueFrom } from 'rxjs'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import type { ClusterNode } from '../../../src/node/cluster-node.ts'
import type { NodeOptions } from '../../../src/node/node-options.ts'
import type { Pid } from '../../../src/common/model/pid.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { formatKey } from '../../../src/common/keys/key-text.ts'
import { generateClusterSecret } from '../../../src/common/keys/cluster-secret.ts'
import { generateKeyPair } from '../../../src/common/keys/x25519.ts'
import { zmqTransport } from '../../../src/node/transports/zmq/zmq-transport.ts'
import '../../support/refuse-warnings.ts'

const pairs = Array.from({ length: 5 }, generateKeyPair)
const publicKey = (pid: Pid): string => formatKey(pairs[pid]!.publicKey)
const secretKey = (pid: Pid): string => formatKey(pairs[pid]!.secretKey)
const ready = (node: ClusterNode, count: number) =>
  firstValueFrom(node.ready({ count, timeoutMs: 20_000 }))

describe('a node that asks over sockets', () => {
  const nodes: ClusterNode[] = []
  const directory = tempFolder()
  afterEach(async () => {
    await Promise.all(nodes.splice(0).map((node) => node.close()))
  })

  const endpointOf = (pid: Pid): string => `ipc://${directory}/${pid}`

  /** Opens a node without peers, with sockets of its own, as another process would have. */
  async function open(pid: Pid, key: string | undefined, options: NodeOptions) {
    const self = { pid, endpoint: endpointOf(pid), publicKey: key }
    const transport = zmqTransport()
    const node = await createNode({ cluster: 'seeds', peers: [self] }, pid, {
      transport,
      ...options,
    })
    nodes.push(node)
    return node
  }

  it('joins with the secret of the cluster, and needs no pid and no key of the seed', async () => {
    const clusterSecret = generateClusterSecret()
    const seed = await open(1, undefined, { clusterSecret, admit: () => 'add' })
    const [two, three] = [
      await open(2, undefined, { clusterSecret, admit: () => 'add' }),
      await open(3, undefined, { clusterSecret }),
    ]
    for (const node of [two, three, two]) {
      node.peers.next(await firstValueFrom(node.askMembers({ endpoint: endpointOf(1) })))
    }
    await Promise.all([seed, two, three].map((node) => ready(node, 2)))
    expect([...two.peers.value.keys()]).toEqual([1, 3])
    // Any member answers its peers.
    expect([...(await firstValueFrom(two.askMembers({ endpoint: endpointOf(3) }))).keys()]).toEqual(
      [3, 1],
    )
    const outsider = await open(4, undefined, { clusterSecret: generateClusterSecret() })
    const asked = firstValueFrom(outsider.askMembers({ endpoint: endpointOf(1) }))
    await expect(asked).rejects.toMatchObject({ code: 'NO_ANSWER' })
  })

  it('joins with a key of its own that the seed admits, and no other one does', async () => {
    const known = new Set([publicKey(2)])
    const isKnown = (key: unknown): boolean => typeof key === 'string' && known.has(key)
    const seed = await open(1, publicKey(1), {
      secretKey: secretKey(1),
      admit: ({ publicKey: key }) => (isKnown(key) ? 'add' : 'refuse'),
    })
    const [two, three] = await Promise.all(
      [2, 3].map((pid) => open(pid, publicKey(pid), { secretKey: secretKey(pid) })),
    )
    const address = { endpoint: endpointOf(1), publicKey: publicKey(1) }
    two!.peers.next(await firstValueFrom(two!.askMembers(address)))
    await Promise.all([ready(seed, 1), ready(two!, 1)])
    const refused = firstValueFrom(three!.askMembers(address))
    await expect(refused).rejects.toMatchObject({ code: 'NOT_ADMITTED' })
    expect([...seed.peers.value.keys()]).toEqual([2])
  })

  it('is refused in the handshake where no application admits others', async () => {
    const clusterSecret = generateClusterSecret()
    const seed = await open(1, undefined, { clusterSecret })
    const events: string[] = []
    seed.events.subscribe(({ type }) => events.push(type))
    const two = await open(2, undefined, { clusterSecret })
    await expect(firstValueFrom(two.askMembers({ endpoint: endpointOf(1) }))).rejects.toMatchObject(
      {
        code: 'NOT_ADMITTED',
        message: expect.stringContaining('does not have this node among its peers'),
      },
    )
    expect(events).toEqual([])
  })
})
