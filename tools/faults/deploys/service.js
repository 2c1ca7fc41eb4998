/** A chat service with rooms, presence, a worker pool and two jobs. It logs JSON lines. */
import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import * as c from 'rx-cluster'
import * as rx from 'rxjs'
import { z } from 'zod'

const { CLUSTER_DNS: dns, CLUSTER_PORT: port, CLUSTER_SCHEME: scheme, HOST, OUTAGE_FILE } = process.env
const node = await c.joinCluster({ cluster: 'chat', dns, port: Number(port), scheme, hardened: true })

const log = (type, more) => console.log(JSON.stringify({ type, id: process.pid, at: Date.now(), ...more }))
const warn = (fields, text) => console.log(`${text} ${JSON.stringify({ ...fields, err: fields.err?.message })}`)
c.logTo(node, { info() {}, warn, error: warn })
const Chat = c.defineTopic({ name: 'chat', value: z.string() })
const Online = c.definePresence({ name: 'online', value: z.string() })
const Work = c.defineRequest({ name: 'work', request: z.string(), reply: z.string() })
const [stopping, online] = [new rx.ReplaySubject(1), new Set()]

c.handle(node, Work, ({ msg }) => sleep(50, msg), { offer: true, concurrency: 16 }).subscribe()
c.onOneNode(node, 'cron', () => rx.interval(500).pipe(rx.tap({ subscribe: () => log('cron'), finalize: () => log('cron-end') }))).subscribe()
c.onOneNode(node, 'sweep', async ({ signal }) => {
  for (; !existsSync(OUTAGE_FILE); log('swept')) await sleep(500, undefined, { signal })
  throw new Error('the database is away')
}).pipe(rx.tap({ error: () => log('sweep-failed') }), rx.retry({ delay: 2_000 })).subscribe()
c.presence(node, Online).subscribe(({ entries, changes = entries }) => {
  for (const { type, ref } of changes) online[type === 'leave' ? 'delete' : 'add'](ref)
})

const server = createServer(({ url }, response) => {
  const [, route, room, text] = url.split('/')
  const reply = (status, body) => response.writeHead(status).end(String(body))
  if (route === 'events') {
    const messages = c.listen(node, Chat, room, { ready: () => response.write('ready\n') })
    rx.merge(messages, rx.of(room).pipe(c.track(node, Online, text), rx.ignoreElements()))
      .pipe(rx.takeUntil(rx.merge(rx.fromEvent(response, 'close'), stopping)))
      .subscribe({ next: ({ msg }) => response.write(`${msg}\n`), complete: () => response.end() })
  } else if (route === 'say') {
    rx.of(text).pipe(c.publish(node, Chat, room)).subscribe(() => reply(200, text))
  } else if (route === 'work') {
    c.request(node, c.oneOf(), Work, text).subscribe({ next: ({ msg }) => reply(200, msg), error: (error) => reply(500, error.message) })
  } else reply(c.health(node, { min: 0 }).ready ? 200 : 503, online.size)
}).listen({ host: HOST, port: 0, exclusive: true }, () => {
  log('listening', { pid: node.pid, secrets: node.stats().secrets, url: `http://${HOST}:${server.address().port}` })
  process.send?.('ready')
})

rx.merge(rx.fromEvent(process, 'SIGTERM'), rx.fromEvent(process, 'SIGINT')).pipe(rx.take(1)).subscribe(() => {
  log('stopping')
  stopping.next()
  server.close(() => node.close().then(() => process.exit()))
})
