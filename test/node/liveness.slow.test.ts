/** The table of liveness in docs/protocols/node.md, on real sockets. `lost-hosts` has the exact times. */
import { firstValueFrom, interval, takeUntil } from 'rxjs'
import { expect, it } from 'vitest'
import { freePorts } from '../../tools/harness/ports.js'
import { eventually, open, server, withNats } from './transports/nats/servers.ts'
import { startNode } from '../support/processes.ts'
import { testAuthority } from './transports/certificates.ts'

const { tls } = await testAuthority([1, 2, 3])
const LOADS = { idle: undefined, steady: [500, 10], flood: [20, 200_000] } as const
const PEER = `
  import { createNode } from '${new URL('../../dist/index.js', import.meta.url)}'
  const [configs, pid] = JSON.parse(process.argv[1])
  for (const config of configs) (await createNode(config, pid)).inbox.subscribe()
  process.on('SIGUSR2', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000))
  console.log('open')`

withNats('a peer that is suspended or blocked', () => {
  it('is unresponsive and then down on each transport, whatever is sent', async () => {
    const { url } = await server()
    const ports: number[] = await freePorts(27)
    const transports = {
      plain: ['tcp', {}],
      hardened: ['tcp', { hardened: true }],
      tls: ['tls', { tls }],
      nats: ['nats', { nats: { servers: [url] } }],
    } as const
    const cases = Object.entries(transports).flatMap(([transport, [scheme, settings]]) =>
      Object.entries(LOADS).map(([name, load]) => {
        const peers = [1, 2, 3].map((pid) => {
          const at = scheme === 'nats' ? `${name}-${pid}` : `127.0.0.1:${ports.pop()}`
          return { pid, endpoint: `${scheme}://${at}` }
        })
        return { transport, name, load, config: { ...settings, peers, closeTimeoutMs: 0 } }
      }),
    )
    const configs = cases.map(({ config }) => config)
    const children = [2, 3].map((pid) => startNode(['--input-type=module', '-e', PEER, JSON.stringify([configs, pid])]))
    await Promise.all(children.map((one) => one.nextLine()))
    const nodes = await Promise.all(cases.map(({ config }) => open(config, 1)))
    await Promise.all(nodes.map((node) => firstValueFrom(node.ready())))
    const lastAnswerMs = performance.now()
    for (const node of nodes) await firstValueFrom(node.deliver({ pid: 2, msg: 0 }))
    for (const node of nodes) await firstValueFrom(node.deliver({ pid: 3, msg: 0 }))
    children[0]!.child.kill('SIGSTOP')
    children[1]!.child.kill('SIGUSR2')

    const seen: Record<string, string[]> = {}
    const expected: Record<string, string[]> = {}
    const downMs: number[] = []
    for (const [index, { transport, name, load }] of cases.entries()) {
      const node = nodes[index]!
      node.deadLetters.subscribe()
      for (const [pid, fault] of [
        [2, 'suspended'],
        [3, 'blocked'],
      ] as const) {
        const key = `${transport}, ${name}, ${fault}`
        const states: string[] = (seen[key] = [])
        const keepsConnection = transport === 'plain' && fault === 'blocked'
        expected[key] = keepsConnection ? ['unresponsive'] : ['unresponsive', 'down']
        node.events.subscribe((event) => {
          if (event.type !== 'link' || event.pid !== pid || event.state === states.at(-1)) return
          states.push(event.state)
          if (event.state === 'down') downMs.push(performance.now() - lastAnswerMs)
        })
        if (load === undefined) continue
        interval(load[0])
          .pipe(takeUntil(node.closing))
          .subscribe((n) => n < 80 && node.outbox.next({ pid, msg: new Uint8Array(load[1]) }))
      }
    }
    // Its 45 s end before the minute after which any link gives up.
    await eventually(() => expect(seen).toEqual(expected))
    expect(Math.min(...downMs)).toBeGreaterThan(8_900)
  })
})
