/** `rx-cluster up --metrics`: the metrics and the health of a node over HTTP. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { type RunningCommand, UpNodes, command } from './command.ts'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { once } from 'node:events'
import { parseMetrics, valueOf } from '../observability/parse-metrics.ts'

let nodes: UpNodes
beforeEach(async () => {
  nodes = await UpNodes.create()
})
afterEach(() => nodes[Symbol.asyncDispose]())

const up = (...args: string[]): RunningCommand => nodes.start(nodes.config, ...args)

const hasType =
  (type: string) =>
  (line: string): boolean =>
    line.startsWith(`{"type":"${type}"`)

describe('--metrics', () => {
  it('accounts for every envelope in each text, and is not ready while it closes', async () => {
    const [one, two] = [up('1', '--json', '--metrics', '127.0.0.1:0'), up('2', '--json')]
    const { url } = JSON.parse(await one.line(hasType('metrics'))) as { url: string }
    expect(url).toMatch(/^http:\/\/127\.0\.0\.1:[1-9]\d*\/metrics$/)
    const get = (path: string, init?: RequestInit): Promise<Response> =>
      fetch(url.replace('/metrics', path), init)
    const isUp = (line: string): boolean => hasType('link')(line) && line.includes('"up"')
    await Promise.all([one.line(isUp), two.line(isUp)])
    expect((await get('/readyz')).status).toBe(200)

    for (const query of ['peers', 'peers=', 'a=1&peers=true', 'peers=false']) {
      const text = await (await get(`/metrics?${query}`)).text()
      expect(text.includes('peer="2"'), query).toBe(query !== 'peers=false')
    }
    let textsWithinFlow = 0
    while (textsWithinFlow < 5) {
      for (let line = 0; line < 200; line++) {
        one.writeLine('{"pid":2,"msg":"hello"}')
        if (line % 50 === 0) one.writeLine('{"pid":7,"msg":"lost"}')
      }
      const response = await get('/metrics?peers')
      expect(response.headers.get('content-type')).toContain('version=0.0.4')
      const metrics = parseMetrics(await response.text())
      const read = (name: string): number =>
        valueOf(metrics, `rx_cluster_envelopes_${name}`, { cluster: 'cli', pid: '1' }) ?? NaN
      const inFlight = read('queued') + read('unacknowledged')
      expect(read('sent_total')).toBe(read('delivered_total') + read('dead_total') + inFlight)
      if (inFlight > 0 && read('dead_total') > 0) textsWithinFlow++
    }

    expect((await get('/metrics', { method: 'POST' })).status).toBe(405)
    expect((await get('//')).status).toBe(404)

    two.child.kill('SIGKILL')
    await two.ended
    one.writeLine('{"pid":2,"msg":"keeps node 1 from closing at once"}')
    await one.line((line) => hasType('link')(line) && line.includes('"down"'))
    one.child.kill('SIGTERM')
    await one.line(hasType('closing'))
    const [live, ready] = await Promise.all([get('/livez'), get('/readyz')])
    expect([live.status, ready.status]).toEqual([200, 503])
    expect(await ready.json()).toMatchObject({ live: true, ready: false, isClosing: true })
  })

  it('says at the start that a port is taken, or missing', async () => {
    const other = createServer().listen(0, '127.0.0.1')
    await once(other, 'listening')
    const address = `127.0.0.1:${(other.address() as AddressInfo).port}`
    const [taken, missing] = await Promise.all([
      command('up', nodes.config, '1', '--stay', '--metrics', address),
      command('up', nodes.config, '1', '--metrics', '127.0.0.1'),
    ])
    other.close()
    expect(taken.code).toBe(4)
    expect(taken.err).toContain(`ADDRESS_IN_USE: cannot serve metrics: another process is listening`)
    expect(missing.code).toBe(2)
    expect(missing.err).toContain('Expected a host and a port, such as 127.0.0.1:9464.')
  })
})
