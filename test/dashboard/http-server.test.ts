import { once } from 'node:events'
import { type RequestOptions, type ServerResponse, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Subject } from 'rxjs'
import { expect, it, onTestFinished } from 'vitest'
import { listen, sendEvents, sendText } from '../../src/dashboard/server/http-server.ts'

it('needs the token, a loopback Host and GET, and names a taken port', async () => {
  const server = await listen(0, (path, _, response) => sendText(response, 200, path))
  onTestFinished(server.close)
  const ask = async (options: RequestOptions) => {
    const [response] = await once(request(`${server.url}page`, options).end(), 'response')
    expect(response.headers['content-security-policy']).toContain("default-src 'none'")
    return `${response.statusCode} ${await text(response)}`
  }
  const { pathname, port } = new URL(server.url)
  expect(await ask({})).toBe('200 page\n')
  expect(await ask({ headers: { host: 'localhost:9000' } })).toBe('200 page\n')
  expect(await ask({ path: pathname.slice(0, -1) })).toBe('302 ')
  for (const path of ['/', '//', '/events', `/${'0'.repeat(32)}/`]) {
    expect(await ask({ path })).toContain('403 Wrong or missing token')
  }
  expect(await ask({ headers: { host: 'localhost.example' } })).toContain('403 Wrong Host')
  expect(await ask({ method: 'POST' })).toContain('405 The dashboard is read-only')
  await expect(listen(Number(port), () => {})).rejects.toThrow(`port ${port}: it is in use`)
})

it('holds at most one event for a browser that stops reading', async () => {
  const events = new Subject<[string, unknown]>()
  let served!: ServerResponse
  const server = await listen(0, (_, __, response) => {
    sendEvents((served = response), events)
    events.next(['first', 0])
  })
  onTestFinished(server.close)
  const [response] = await once(request(server.url).end(), 'response')
  for (let count = 0; count < 100; count++) {
    events.next(['large', 'x'.repeat(1e6)])
    await nextTurn()
  }
  expect(served.writableLength).toBeLessThan(1.1e6)
  response.destroy()
  await once(served, 'close')
  expect(events.observed).toBe(false)
})
