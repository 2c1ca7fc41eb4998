/** What fails an async simulation, and what the error says. */
import { generateKeyPairSync, pbkdf2Sync, scrypt, scryptSync, sign } from 'node:crypto'
import dns from 'node:dns'
import { once } from 'node:events'
import fs from 'node:fs'
import { readFile, readdir, writeFile } from 'node:fs/promises'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import zlib from 'node:zlib'
import { throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { type AsyncWorld, simulate, simulateAsync } from '../../../../src/testing.ts'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'
import { inProcess } from './in-process.ts'

const FILE = new URL(import.meta.url)
const saved = { mkdir: fs.mkdir, writeFile, scrypt, readFile, stat: fs.promises.stat, queueMicrotask, nextTick: process.nextTick }
const boom = () => {
  throw new Error('boom')
}
const thenWait = (work: () => unknown) => inProcess(() => (work(), sleep(50)))

it.each<[string, () => unknown]>([
  ['fs.promises.readFile was called', () => readFile(FILE).catch(() => {})],
  ['I/O (FSREQPROMISE) was started', () => saved.stat(FILE)],
  // Its kind of request depends on the version of Node.js.
  ['I/O (FSREQ', () => saved.readFile(FILE)],
  ['I/O (FSREQCALLBACK) was started', () => fs.stat(FILE, () => {})],
  ['fs.readFileSync was called', () => fs.readFileSync(FILE)],
  ['server.listen was called', () => net.createServer().listen(0, '127.0.0.1')],
  ['I/O (SCRYPTREQUEST) was started', () => saved.scrypt('a', 'b', 8, () => {})],
  ['I/O (ZLIB) was started', () => promisify(zlib.gzip)('a')],
  ['crypto.subtle.generateKey was called', () => crypto.subtle.generateKey('Ed25519', true, ['sign'])],
  ['dns.lookup was called', () => dns.lookup('localhost', () => {})],
])('names the line where %s', async (what, work) => {
  const error = await thenWait(work).catch((thrown) => thrown)
  expect(error.code).toBe('NONDETERMINISTIC')
  expect(error.message).toContain(what)
  expect(error.message).toMatch(/mistakes\.test\.ts:\d+.* replace it with a fake/)
})

it('refuses a connection, a fetch and a write to an open socket before they send anything', async () => {
  const received: string[] = []
  const server = net.createServer((socket) => socket.on('data', (data) => received.push(`${data}`)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as net.AddressInfo
  const socket = net.connect(port, '127.0.0.1')
  await once(socket, 'connect')
  for (const work of [
    () => socket.write('simulated'),
    () => net.connect(port, '127.0.0.1').write('simulated'),
    () => fetch(`http://127.0.0.1:${port}`),
  ]) {
    await expect(thenWait(work)).rejects.toMatchObject({ code: 'NONDETERMINISTIC' })
  }
  socket.end('real')
  await once(server.close(), 'close')
  expect(received).toEqual(['real'])
})

it('starts no refused call, also through a saved reference, and continues none', async () => {
  const folder = tempFolder()
  let continued = 0
  const go = () => continued++
  for (const work of [
    () => saved.mkdir(`${folder}/a`, go),
    () => saved.writeFile(`${folder}/b`, '').then(go),
    () => saved.scrypt('a', 'b', 8, go),
  ]) {
    await expect(thenWait(work)).rejects.toMatchObject({ code: 'NONDETERMINISTIC' })
  }
  await promisify(scrypt)('a', 'b', 8)
  expect([await readdir(folder), continued]).toEqual([[], 0])
})

it('refuses the first import of a module, which works after the run', async () => {
  const load = () => import('./imported-late.ts')
  await expect(thenWait(load)).rejects.toThrow('import every module before the run')
  expect((await load()).isLoaded).toBe(true)
  expect(await inProcess(load)).toMatchObject({ isLoaded: true })
})

it('reports a start that waits for a promise from before the run, but not an endless loop', async () => {
  const never = new Promise(() => {})
  const run = (protocol: () => unknown) =>
    simulateAsync({ peers: 1, protocol: protocol as never }, (world) => world.sleep(50))
  await expect(run(async () => await never)).rejects.toThrow(
    /process 1 is stalled: it waits for a promise from before the run .*mistakes\.test\.ts:\d+/,
  )
  await run(() => void never.then(boom))
  await run(async () => {
    for (;;) await sleep(10)
  })
})

it('gives the line and the cause of an error of the protocol or a timer', async () => {
  for (const protocol of [() => sleep(5).then(boom), () => void setTimeout(boom, 5)]) {
    await expect(simulateAsync({ peers: 1, protocol }, (world) => world.sleep(9))).rejects.toMatchObject({
      message: expect.stringMatching(/Error: boom \(mistakes\.test\.ts:\d+\)/),
      cause: { message: 'boom' },
    })
  }
})

it('allows synchronous work of the same modules', async () => {
  expect(await inProcess(() => `${zlib.gunzipSync(zlib.gzipSync('a'))}`)).toBe('a')
  const { privateKey } = generateKeyPairSync('ed25519')
  const compute = () => [
    scryptSync('a', 'b', 8),
    pbkdf2Sync('a', 'b', 1, 8, 'sha256'),
    sign(null, Buffer.of(1), privateKey),
  ]
  expect(await inProcess(compute)).toEqual(compute())
})

it.each<[string, () => unknown]>([
  ['a timer', () => setTimeout(boom, 5)],
  ['a tick', () => process.nextTick(boom)],
  ['a saved nextTick', () => saved.nextTick(boom)],
  ['a microtask', () => queueMicrotask(boom)],
  ['a saved queueMicrotask', () => saved.queueMicrotask.call(undefined, boom)],
  ['a listener', () => AbortSignal.timeout(5).addEventListener('abort', boom)],
  ['an Observable', () => throwError(boom).subscribe()],
])('fails a check for an exception in %s', async (_, work) => {
  await expect(thenWait(work)).rejects.toMatchObject({
    violation: {
      check: 'no uncaught exceptions',
      detail: expect.stringMatching(/^in process 1: Error: boom \(mistakes\.test\.ts:\d+\)$/),
    },
  })
})

it.each<[string, () => Promise<unknown>]>([
  ['never', async () => void sleep(5).then(boom)],
  [
    'late',
    async () => {
      const [slow, failing] = [sleep(20), sleep(5).then(boom)]
      await slow
      await failing.catch(() => {})
    },
  ],
])('fails a check at the moment of a rejection that is handled %s', async (_, work) => {
  await expect(thenWait(work)).rejects.toMatchObject({
    violation: { atMs: 5, check: 'no unhandled rejections' },
  })
})

it('fails a check for a protocol that rejects, and rethrows the error of a body', async () => {
  const protocol = () => sleep(5).then(boom)
  await expect(simulateAsync({ peers: 1, protocol }, (world) => world.sleep(9))).rejects.toThrow(
    'the protocol on node 1 failed: Error: boom',
  )
  await expect(simulateAsync({ peers: 1 }, protocol)).rejects.toThrow('boom (at 5 ms, seed 1)')
})

it.each<[string, (world: AsyncWorld) => Promise<unknown>]>([
  [
    'process 1 kept running after it crashed',
    async (world) => {
      const shared = world.sleep(50)
      void world.as(1, async () => await shared)
      await world.sleep(1)
      world.crash(1)
      await world.sleep(100)
    },
  ],
  [
    'await world.sleep(0) between calling into a process and injecting a fault',
    async (world) => {
      void world.as(1, async () => await Promise.resolve())
      world.pause(1)
    },
  ],
  [
    'the test has waited for 10 minutes of virtual time: is it awaiting a crashed process, or real I/O? To wait longer on purpose, use world.sleep (at 700000 ms',
    async (world) => {
      const never = world.as(1, () => sleep(200_000))
      await world.sleep(100_000)
      world.crash(1)
      await never
    },
  ],
  ['cannot run within another one', () => simulateAsync({ peers: 1 }, () => {})],
  ['the test called process.exit', async () => process.exit()],
  ['sleep: ms: expected', (world) => world.sleep(-1)],
])('says: %s', async (text, body) => {
  await expect(simulateAsync({ peers: 1 }, body)).rejects.toThrow(text)
})

it('rejects wrong arguments, and simulate still refuses promises', async () => {
  await expect(simulateAsync({ pers: 1 } as never, () => {})).rejects.toThrow(/^simulateAsync: /)
  await expect(simulateAsync({ peers: 1 }, 1 as never)).rejects.toThrow('body: expected')
  expect(() => simulate({ peers: 1 }, async () => {})).toThrow('use simulateAsync')
  expect(() => simulate({ peers: 1, protocol: (async () => {}) as never }, () => {})).toThrow(
    /a Promise was created .* use simulateAsync/,
  )
})
