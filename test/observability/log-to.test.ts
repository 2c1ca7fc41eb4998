/** `logTo`: events and dead letters for the logger of an application. */
import { afterEach, describe, expect, it, vi } from 'vitest'
import type { ClusterNode } from '../../src/node/cluster-node.ts'
import { World } from '../node/world.ts'
import { logTo } from '../../src/observability/log-to.ts'

type Line = readonly [level: string, text: string, fields: Readonly<Record<string, unknown>>]

function logOf(): { readonly lines: Line[]; readonly logger: Parameters<typeof logTo>[1] } {
  const lines: Line[] = []
  const method =
    (level: string) =>
    (fields: object, text: string): void =>
      void lines.push([level, text, fields as Line[2]])
  return { lines, logger: { info: method('info'), warn: method('warn'), error: method('error') } }
}

function pair(world: World): readonly [ClusterNode, ClusterNode] {
  return world.cluster(2) as unknown as readonly [ClusterNode, ClusterNode]
}

afterEach(() => {
  vi.restoreAllMocks()
})

describe('logTo', () => {
  it('writes links, dead letters and the end of the node, each with its level and fields', () => {
    const world = new World()
    const [one, two] = pair(world)
    const { lines, logger } = logOf()
    logTo(one, logger, { scheduler: world.scheduler })
    one.outbox.next({ pid: 7, msgId: 3, msg: 'secret' })
    void two.close()
    world.run(5_000)
    void one.close()
    world.run(5_000)
    const common = { cluster: 'test', node: 1 }
    const dead = { msgId: 3, reason: 'unknown-pid', outcome: 'not-delivered' }
    expect(lines[0]).toEqual(['warn', 'dead letter', { ...common, peer: 7, ...dead }])
    expect(lines[1]).toMatchObject(['info', 'link down', { ...common, goodbye: true, peer: 2 }])
    expect(lines.at(-1)).toEqual(['info', 'node closed', common])
    expect(JSON.stringify(lines)).not.toContain('secret')
    world.end()
  })

  it('writes the dead letter of an envelope whose pid is no number, nor JSON', () => {
    const world = new World()
    const [one] = pair(world)
    const { lines, logger } = logOf()
    logTo(one, logger, { scheduler: world.scheduler })
    one.outbox.next({ pid: 5n as never, msg: 0 })
    expect(lines).toMatchObject([['warn', 'dead letter', { peer: 5n, reason: 'invalid' }]])
    world.end()
  })

  it('writes the first of equal records at once, and the number of the others later', () => {
    const world = new World()
    const [one] = pair(world)
    const { lines, logger } = logOf()
    logTo(one, logger, { repeatMs: 1_000, scheduler: world.scheduler })
    const send = (msgId: number): void => one.outbox.next({ pid: 7, msgId, msg: 0 })
    for (const msgId of [1, 2, 3, 4]) send(msgId)
    one.outbox.next({ pid: 8, msgId: 5, msg: 0 })
    expect(lines.map(([, , { msgId }]) => msgId)).toEqual([1, 5])
    world.run(1_001)
    expect(lines[2]?.[2]).toMatchObject({ msgId: 4, repeated: 3 })
    send(6)
    expect(lines.slice(3).map(([, , { msgId }]) => msgId)).toEqual([6])
    world.end()
  })

  it('writes what it has counted when it ends, and nothing after that', () => {
    const world = new World()
    const [one] = pair(world)
    const { lines, logger } = logOf()
    const log = logTo(one, logger, { scheduler: world.scheduler })
    for (const msgId of [1, 2]) one.outbox.next({ pid: 7, msgId, msg: 0 })
    log.unsubscribe()
    one.outbox.next({ pid: 7, msgId: 3, msg: 0 })
    world.run(60_000)
    expect(lines.map(([, , { msgId, repeated }]) => [msgId, repeated])).toEqual([
      [1, undefined],
      [2, 1],
    ])
    world.end()
  })

  it('does not hurt the node with a logger that throws, and warns once', () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const world = new World()
    const [one, two] = pair(world)
    const fail = (): never => {
      throw new Error('disk full')
    }
    logTo(one, { info: fail, warn: fail, error: fail }, { scheduler: world.scheduler })
    const received: unknown[] = []
    two.inbox.subscribe(({ msg }) => received.push(msg))
    one.outbox.next({ pid: 7, msg: 0 })
    one.outbox.next({ pid: 8, msg: 0 })
    one.outbox.next({ pid: 2, msg: 'hello' })
    world.run(100)
    expect(received).toEqual(['hello'])
    expect(warn).toHaveBeenCalledTimes(1)
    expect(warn.mock.calls[0]?.[0]).toContain('disk full')
    world.end()
  })
})
