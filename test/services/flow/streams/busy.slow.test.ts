/** Handlers that block the event loop of a real process. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as t from 'io-ts'
import { firstValueFrom, from, merge, mergeMap, range } from 'rxjs'
import { type TestContext, describe, it } from 'vitest'
// @ts-ignore The harness is JavaScript without declarations.
import { nodeCertificates } from '../../../../tools/harness/certificates.js'
// @ts-ignore The same.
import { natsAbsence, startNats } from '../../../../tools/harness/nats.js'
// @ts-ignore The same.
import { freePorts } from '../../../../tools/harness/ports.js'
import * as rx from '../../../../src/index.ts'
import { see } from '../cluster.ts'

const any = t.unknown
const [Block, Late] = ['block', 'late'].map((name) => rx.defineRequest({ name, request: any, reply: any }))
const Rows = rx.defineTopic({ name: 'rows', value: any })

async function pair(transport: string, { onTestFinished, skip }: TestContext) {
  const scheme = transport === 'tls' ? 'tls' : 'tcp'
  const ports: number[] = await freePorts(2)
  const peers = ports.map((port, at) => ({
    pid: at + 1,
    endpoint: transport === 'nats' ? `nats://node-${at + 1}` : `${scheme}://127.0.0.1:${port}`,
  }))
  const config = { cluster: 'busy', peers }
  if (transport === 'nats') {
    skip(natsAbsence() !== undefined, natsAbsence())
    const server = await startNats()
    onTestFinished(() => server.close())
    Object.assign(config, { nats: { servers: [server.url] } })
  } else if (transport === 'tls') {
    const folder = mkdtempSync(join(tmpdir(), 'rx-cluster-busy-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    Object.assign(config, { tls: await nodeCertificates(folder, 'busy', [1, 2]) })
  }
  const options = { closeTimeoutMs: 0, ...(transport === 'hardened' && { hardened: true }) }
  const args = [JSON.stringify({ config, options })]
  const child = fork(new URL('../busy-node.js', import.meta.url), args, { execArgv: [] })
  onTestFinished(() => void child.kill('SIGKILL'))
  await once(child, 'message')
  const node = await rx.createNode(config, 1, options)
  onTestFinished(() => node.close())
  const block = (ms: number) =>
    firstValueFrom(rx.request(node, rx.oneOf(), Block!, ms, { timeoutMs: 50_000 }))
  await block(0)
  return { node, child, block }
}

describe.concurrent('a busy provider', () => {
  it.for([
    ['zeromq', 13_000],
    ['hardened', 6_000],
    ['tls', 6_000],
    ['nats', 6_000],
  ] as const)('on %s may block for %i ms, and is lost if it freezes', async ([transport, ms], context) => {
    const { child, block } = await pair(transport, context)
    const frozen = await pair(transport, context)
    frozen.child.kill('SIGSTOP')
    const [answer, loss] = await Promise.all([block(ms), frozen.block(0).catch((error) => error)])
    context.expect([answer.pid, child.exitCode]).toEqual([2, null])
    context.expect(loss).toMatchObject({ code: 'PEER_DOWN', message: context.expect.stringContaining('was unreachable for') })
  })

  it('answers between the values of its generators, listeners and handlers', async (context) => {
    const { node, block } = await pair('zeromq', context)
    const letters = see(node.deadLetters)
    const streams = ['sync', 'async'].map((name) =>
      see(rx.observe(node, 2, rx.defineStream({ name, request: any, value: any }), 20, { graceMs: 0 })),
    )
    const burst = from(Array(50_000).fill(20)).pipe(rx.publish(node, Rows, 'row'))
    const late = range(50).pipe(mergeMap(() => rx.request(node, rx.oneOf(), Late!, 20, { timeoutMs: 50_000 })))
    const work = see(merge(burst, late))
    // Each of these would take at least 5 s if it ran to the end of a packet or a demand.
    const heard: unknown[] = []
    while (streams.some(({ values }) => values.length < 20) || (heard.at(-1) as number) < 20) {
      heard.push((await block(0)).msg)
      if (streams.some(({ end }) => end !== 'open')) break
    }
    context.expect([...streams, work].map(({ end }) => end)).toEqual(['open', 'open', 'complete'])
    context.expect(Math.max(heard.at(-1) as number, ...streams.map(({ values }) => values.length))).toBeLessThan(256)
    context.expect(letters.values).toEqual([])
  })
})
