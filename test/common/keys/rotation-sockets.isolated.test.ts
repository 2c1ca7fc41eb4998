/** A cluster secret is replaced in three rounds of restarts. */
import { firstValueFrom, timeout } from 'rxjs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { type ClusterNode, createNode, logTo } from 'rx-cluster'
import { generateClusterSecret } from '../../../src/common/keys/cluster-secret.ts'
// @ts-ignore The harness is JavaScript without declarations.
import { freePortRange } from '../../../tools/harness/port-range.js'

const [OLD, NEW] = [generateClusterSecret(), generateClusterSecret()]

async function clusterOf(scheme: string) {
  const port = await freePortRange(2)
  const peers = [0, 1].map((pid) => ({ pid, endpoint: `${scheme}://127.0.0.1:${port + pid}` }))
  const warnings: string[] = []
  async function open(pid: number, clusterSecret: string) {
    const node = await createNode({ peers }, pid, { clusterSecret })
    onTestFinished(() => node.close())
    const warn = (fields: object, text: string) =>
      warnings.push(`${text} ${JSON.stringify(fields)}`)
    logTo(node, { info() {}, warn, error: warn }, { repeatMs: 0 })
    node.inbox.subscribe()
    return node
  }
  return { open, warnings }
}

const reaches = (from: ClusterNode, { pid }: ClusterNode) =>
  firstValueFrom(from.deliver({ pid, msg: 1 }).pipe(timeout(10_000)))

describe.each(['tcp', 'tls'])('over %s', (scheme) => {
  it('keeps the nodes connected through all three steps, and then shuts the old secret out', async () => {
    const { open, warnings } = await clusterOf(scheme)
    const nodes: [ClusterNode, ClusterNode] = [await open(0, OLD), await open(1, OLD)]
    const seen = [nodes[0].stats().secrets]
    for (const secrets of [`${OLD}\n${NEW}\n`, `${NEW}, ${OLD}`, NEW]) {
      for (const pid of [0, 1] as const) {
        await Promise.all([reaches(nodes[0], nodes[1]), reaches(nodes[1], nodes[0])])
        await nodes[pid].close()
        nodes[pid] = await open(pid, secrets)
        const other = nodes[1 - pid]!
        expect([
          ...(
            await firstValueFrom(nodes[pid].askMembers(nodes[pid].peers.value.get(other.pid)!))
          ).keys(),
        ]).toEqual([other.pid])
      }
      seen.push(nodes[0].stats().secrets)
    }
    const [old, next] = seen[1]!
    expect([old, next]).toEqual([
      expect.stringMatching(/^[\da-f]{8}$/),
      expect.not.stringMatching(old!),
    ])
    expect(seen).toEqual([[old], [old, next], [next, old], [next]])
    await reaches(nodes[0], nodes[1])
    const ofRestarts = /the peer shut down|no answer from|"goodbye":true/
    expect(warnings.filter((line) => !ofRestarts.test(line))).toEqual([])

    await nodes[1].close()
    const stale = await open(1, OLD)
    for (const [node, peer] of [
      [stale, 0],
      [nodes[0], 1],
    ] as const) {
      await expect
        .poll(() => node.links.value.get(peer)?.reason, { timeout: 10_000 })
        .toContain('a different cluster secret')
    }
  })
})

it.each([
  [`${OLD} ${OLD}`, 'contains the same secret twice'],
  [`${OLD} ${NEW} ${generateClusterSecret()}`, 'contains 3 secrets'],
  [`${OLD},${NEW.slice(0, -1)}`, 'item 2 of clusterSecret does not contain a valid cluster secret'],
])('refuses a faulty list of secrets without showing it (%#)', async (secrets, problem) => {
  const error = await (await clusterOf('tcp')).open(0, secrets).catch((thrown) => thrown)
  expect(error).toMatchObject({
    code: 'CLUSTER_SECRET_INVALID',
    message: expect.stringContaining(problem),
  })
  expect(error.message).not.toContain(OLD.slice(6, 20))
})
