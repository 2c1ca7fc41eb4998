/** A real script publishes a burst to two busy servers, and exits. */
import { randomBytes } from 'node:crypto'
import { describe, it } from 'vitest'
import { natsAbsence, startNats } from '../../../../tools/harness/nats.js'
import { freePortRange } from '../../../../tools/harness/port-range.js'
import { Program } from '../../../../tools/harness/program.js'

describe.each(['tcp', 'tls', 'nats'])('on %s', (scheme) => {
  it.for([undefined, 100])(
    'all 10,000 messages arrive, with retain: %s',
    async (retain, context) => {
      const { expect, onTestFinished, skip } = context
      const absence = scheme === 'nats' ? natsAbsence() : undefined
      skip(absence !== undefined, absence)
      const nats = scheme === 'nats' ? await startNats() : undefined
      onTestFinished(() => nats?.close())
      const place = nats
        ? { nats: { servers: [nats.url] } }
        : { scheme, host: '127.0.0.1', port: await freePortRange(4), portCount: 4 }
      const clusterSecret =
        scheme === 'tls' ? `rxcs1_${randomBytes(32).toString('base64url')}` : undefined
      // Enough for a loaded machine, but less than the servers need for the burst.
      const options = { cluster: 'scripts', ...place, clusterSecret, closeTimeoutMs: 12_000 }
      function start(isScript: boolean): Program {
        const setup = JSON.stringify({ options, retain, count: 10_000, isScript })
        const program = new Program([
          process.execPath,
          `${import.meta.dirname}/script-node.js`,
          setup,
        ])
        onTestFinished(async () => void (await program.kill()))
        return program
      }

      const servers = [start(false), start(false)]
      for (const server of servers) expect(await server.nextLine()).toBe('ready')
      expect(await start(true).ended).toMatchObject({ code: 0 })
      for (const server of servers) server.child.stdin.write('hurry\n')
      for (const server of servers) expect(await server.nextLine()).toBe('all')
    },
  )
})
