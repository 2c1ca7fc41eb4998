/** One trace across three processes: a client, a server, and a node that the server asks. */
import { SpanKind } from '@opentelemetry/api'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Child } from '../../tools/harness/child.js'

interface FinishedSpan {
  readonly node: number
  readonly name: string
  readonly kind: SpanKind
  readonly id: string
  readonly trace: string
  readonly parent?: string
  readonly links: readonly string[]
}

const PROGRAM = new URL('programs/traced.js', import.meta.url)

describe('a request across processes', () => {
  it('is one trace, with its handler and what that sends on', async () => {
    const pids = [1, 2, 3]
    const children = pids.map((pid) => new Child(`node ${pid}`, PROGRAM, { settings: { pid } }))
    onTestFinished(() => children.forEach((child) => child.kill()))
    const endpoints = await Promise.all(children.map((child) => child.hello))
    const peers = pids.map((pid, index) => ({ pid, endpoint: endpoints[index] }))
    await Promise.all(children.map((child) => child.ask('peers', peers)))
    expect(await children[0]!.ask('ask', [2, 'lamp'])).toBe('lamp of 3')

    // The span of a delivery ends with its receipt, which may come after the reply.
    const spans = await vi.waitFor(async () => {
      const lists = children.map((child): Promise<FinishedSpan[]> => child.ask('spans'))
      const all = (await Promise.all(lists)).flat()
      expect(all).toHaveLength(8)
      return all
    }, 10_000)
    expect(new Set(spans.map(({ trace }) => trace)).size).toBe(1)

    const titleOf = ({ node, name, kind }: FinishedSpan): string =>
      `${node} ${SpanKind[kind]} ${name}`
    const path = (span: FinishedSpan): readonly string[] => {
      const parent = spans.find(({ id }) => id === span.parent)
      return parent === undefined ? [titleOf(span)] : [...path(parent), titleOf(span)]
    }
    const leaves = spans.filter(({ id }) => !spans.some(({ parent }) => parent === id))
    const handler = ['1 CLIENT request shop', '1 PRODUCER send shop', '2 CONSUMER process shop']
    const third = ['2 PRODUCER send shop', '3 CONSUMER process shop']
    expect(leaves.map(path).toSorted((a, b) => a.length - b.length)).toEqual([
      [...handler, ...third],
      [...handler, '2 CLIENT request shop', ...third],
    ])
    for (const { kind, parent, links } of spans) {
      expect(links).toEqual(kind === SpanKind.CONSUMER ? [parent] : [])
    }
  })
})
