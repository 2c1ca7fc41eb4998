/** Whatever a message can hold survives every text form, as a message and as an error's `data`. */
import fc from 'fast-check'
import { filter, map } from 'rxjs'
import { expect, it } from 'vitest'
import { JSON_LINES, PLAIN } from '../../../src/cli/up/line-format.ts'
import { escapeText } from '../../../src/common/base/escape-text.ts'
import { jsonText } from '../../../src/common/codec/json-message.ts'
import { preview } from '../../../src/status/preview.ts'
import { textOf } from '../../../src/dashboard/server/marbles.ts'
import { parseRecording, renderRecording } from '../../../src/index.ts'
import type { Envelope, Recording } from '../../../src/index.ts'
import { type Scenario, explore, simulate } from '../../../src/testing.ts'
import { encode, messages } from './samples.ts'
import '../../support/refuse-warnings.ts'

type Content = Pick<Envelope, 'msg' | 'error'>

const asError = (data: unknown): Content => ({ msg: undefined, error: { code: 'E', message: '', data } })
const asMessage = (msg: unknown): Content => ({ msg })
const valueOf = ({ msg, error }: Partial<Content>) => (error === undefined ? msg : error.data)

/** Sends the content from node 1 to node 2, which outputs it. */
const sending =
  (content: Content): Scenario['protocol'] =>
  (node) => {
    if (node.pid === 1) node.outbox.next({ pid: 2, re: 1, ...content })
    return node.inbox.pipe(map(() => 'got'))
  }

function record(content: Content): { recording: Recording; envelope: Envelope } {
  return simulate({ peers: 2, connected: true, limits: { recordEvents: 20 } }, (world) => {
    const received: Envelope[] = []
    world.node(2).inbox.subscribe((envelope) => received.push(envelope))
    world.node(1).outbox.next({ pid: 2, re: 1, ...content })
    world.run(100)
    return { recording: world.node(2).recording()!, envelope: received[0]! }
  })
}

async function diagramOf(content: Content): Promise<string> {
  const checks: Scenario['checks'] = (world) =>
    world.check('never', (trace) => trace.pipe(filter(({ type }) => type === 'output'), map(() => 'an output')))
  const scenario = { peers: 2, untilMs: 100, faults: false as const, protocol: sending(content), checks }
  return (await explore({ scenario, seeds: 1, shrink: false, progress: false, throwOnFailure: false })).failure!.marbles
}

it.each([
  ['a message', asMessage],
  ["an error's data", asError],
])('%s survives recordings, the command line, failure diagrams and the dashboard', async (_, wrap) => {
  const examples: [unknown][] = [[12n], [{ at: new Date(0) }], [Uint8Array.of(1)], [[NaN, undefined]], [{ $bigint: '5' }]]
  const property = fc.asyncProperty(messages, async (value) => {
    fc.pre(value !== undefined && typeof value !== 'string')
    const { recording, envelope } = record(wrap(value))
    const expected = encode(valueOf(envelope))
    const text = jsonText(valueOf(envelope))

    const read = parseRecording(renderRecording(recording)).events.find(({ type }) => type === 'received')
    expect(encode(valueOf(read as Content))).toEqual(expected)

    const parsed = JSON_LINES.parse(JSON_LINES.envelope(envelope))
    expect(parsed.type === 'envelope' && encode(valueOf(parsed.envelope))).toEqual(expected)
    expect(PLAIN.envelope(envelope)).toContain(escapeText(text))

    expect(await diagramOf(wrap(value))).toContain(text.replaceAll('{"$undefined":true}', 'undefined').slice(0, 20))

    const body = envelope.error ?? envelope.msg
    expect(textOf(encode(body), undefined)).toBe(preview(body, 4_000))
    expect(preview(body, 4_000)).not.toContain('cannot be shown')
  })
  await fc.assert(property, { seed: 50, numRuns: 25, examples })
})

it('a recording needs version 3 only for error data that JSON lacks', () => {
  const versionOf = (data: unknown) => JSON.parse(renderRecording(record(asError(data)).recording).split('\n')[0]!).version
  expect([{ balance: 12 }, { balance: 12n }, { $date: 'text' }].map(versionOf)).toEqual([2, 3, 3])
})

it('a line that nests deeper than any message is refused, and does not overflow the stack', () => {
  const deep = `${'['.repeat(200_000)}${']'.repeat(200_000)}`
  const text = renderRecording(record(asMessage('deep')).recording).replace('"deep"', deep)
  expect(() => parseRecording(text)).toThrow('nested too deeply')
  expect(JSON_LINES.parse(`{"pid":2,"msg":${deep}}`)).toMatchObject({ problem: expect.stringContaining('100 levels') })
})
