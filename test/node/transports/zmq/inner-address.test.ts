import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, afterEach, expect, it, vi } from 'vitest'
import { listenPrivately } from '../../../../src/node/transports/zmq/hardened/inner-address.ts'
import { IS_WINDOWS } from '../../../support/windows.ts'

const folder = mkdtempSync(join(tmpdir(), 'inner-'))
afterAll(() => rmSync(folder, { recursive: true }))
afterEach(() => void vi.unstubAllEnvs())

it('a relay listens in a folder that only its user can enter, and leaves nothing', async ({ skip }) => {
  skip(IS_WINDOWS, 'on Windows, a relay takes loopback TCP')
  vi.stubEnv('TMPDIR', folder)
  const server = createServer()
  const { endpoint, remove } = await listenPrivately(server)
  const path = endpoint.replace('ipc://', '')
  expect(statSync(path).isSocket()).toBe(true)
  expect(statSync(dirname(path)).mode & 0o777).toBe(0o700)
  server.close()
  remove!()
  expect(readdirSync(folder)).toEqual([])
})

it.each(['missing', 'long'.repeat(30)])(
  'it takes loopback TCP with the folder %s',
  async (name) => {
    if (name !== 'missing') mkdirSync(join(folder, name))
    vi.stubEnv('TMPDIR', join(folder, name))
    const server = createServer()
    const { endpoint } = await listenPrivately(server)
    server.close()
    expect(endpoint).toMatch(/^tcp:\/\/127\.0\.0\.1:\d+$/)
  },
)
