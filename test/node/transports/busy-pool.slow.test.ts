/** Connecting needs no thread of Node's pool, which hashing or a hung disk can occupy. */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { firstValueFrom, timeout } from 'rxjs'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../../tools/harness/ports.js'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { createNode } from '../../../src/index.ts'

const clusterSecret = `rxcs1_${randomBytes(32).toString('base64url')}`

it.each([
  ['plain ZeroMQ', 'tcp', {}],
  ['ZeroMQ with keys', 'tcp', { clusterSecret }],
  ['hardened ZeroMQ', 'tcp', { clusterSecret, hardened: true }],
  ['TLS', 'tls', { clusterSecret }],
])('%s connects while every thread of the pool waits', async (_, scheme, options) => {
  const peers = (await freePorts(2)).map((port, at) => ({ pid: at + 1, endpoint: `${scheme}://127.0.0.1:${port}` }))
  const [one, two] = [await createNode({ peers }, 1, options), await createNode({ peers }, 2, options)]
  onTestFinished(async () => void (await Promise.all([one.close(), two.close()])))
  const fifo = join(tempFolder(), 'fifo')
  execFileSync('mkfifo', [fifo])
  const threads = Number(process.env['UV_THREADPOOL_SIZE'] ?? 4)
  const blocked = Array.from({ length: threads }, () => fs.promises.open(fifo, 'r'))
  try {
    // A channel has connections of its own.
    const arrived = firstValueFrom(two.channel('jobs').inbox.pipe(timeout(20_000)))
    one.channel('jobs').outbox.next({ pid: 2, msg: 'hello' })
    expect((await arrived).msg).toBe('hello')
  } finally {
    const writer = fs.openSync(fifo, 'r+')
    for (const reader of blocked) await (await reader).close()
    fs.closeSync(writer)
  }
})
