/** What the web recipes answer to a body that cannot be published. They run the built package. */
import { expect, it, onTestFinished } from 'vitest'
import { freePortRange } from '../../../tools/harness/port-range.js'
import { Instance } from './instance.ts'

const BODIES = ['{"__proto__":{"index":0}}', `${'['.repeat(200)}${']'.repeat(200)}`]
/** Other runs of this test on the same machine have other addresses. */
const network = `127.${Math.ceil(Math.random() * 250)}.${Math.ceil(Math.random() * 250)}`

it.for(['express.js', 'fastify.js'])('%s answers 400 to an invalid event, and goes on', { timeout: 30_000 }, async (file) => {
  const host = `${network}.${file === 'express.js' ? 1 : 2}`
  const one = new Instance(['node', file], host, { CLUSTER_HOST: host, CLUSTER_PORT: `${await freePortRange(64)}` })
  onTestFinished(() => void one.child.kill('SIGKILL'))
  await one.ready()
  const seen: unknown[] = []
  await one.events(({ msg }) => seen.push(msg))

  const headers = { 'content-type': 'application/json' }
  for (const body of BODIES) {
    const { status } = await fetch(one.url('/events'), { method: 'POST', headers, body })
    expect(status).toBe(400)
  }
  expect(await one.post({ index: 1 })).toBe(true)
  await expect.poll(() => seen).toEqual([{ index: 1 }])
  expect(await one.terminate()).toMatchObject({ code: 0, published: 1, deadLetters: [] })
})
