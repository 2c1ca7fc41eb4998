// @ts-check
/**
 * A node of any build: of `joinCluster`, or of `createNode` if it gets a config. It offers and calls
 * a service, publishes and listens, exchanges plain envelopes, and queues for a job. It reports as
 * JSON lines, tries `whenPublished` for each line of its input, and closes when that input ends.
 */
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { Observable, distinctUntilChanged, firstValueFrom, interval, map, skipWhile, takeUntil } from 'rxjs'

const { build, options, config, pid: ownPid, setupMs } = JSON.parse(process.argv[2] ?? '')
/** @type {typeof import('rx-cluster')} */
const rx = await import(pathToFileURL(join(build, 'dist/index.js')).href)
const report = (/** @type {object} */ line) => console.log(JSON.stringify(line))
/** @type {(value: unknown) => value is number} */
const isNumber = (value) => typeof value === 'number'
const Double = rx.defineRequest({ name: 'double', request: isNumber, reply: isNumber })
const Beats = rx.defineTopic({ name: 'beats', value: isNumber })

const HEADERS = { topic: 'news' }
const largeBytes = () => new Uint8Array(100_000).fill(7)

const opening = config === undefined ? rx.joinCluster(options) : rx.createNode(config, ownPid)
const node = await Promise.resolve(opening).catch((error) => {
  if (error.code !== 'NOT_ADMITTED') throw error
  report({ refusal: error.message })
  process.exit(0)
})
node.events.subscribe((event) => {
  if (event.type === 'bad-frame') report({ problem: event.detail })
})
process.on('warning', ({ message }) => /malformed|schema/.test(message) && report({ problem: message }))
process.on('warning', ({ message }) => /older release/.test(message) && report({ olderWarning: message }))
const olderProblems = () =>
  (rx.health(node).problems ?? [])
    .filter(({ type }) => type === 'older-release')
    .map(({ severity, pids }) => ({ severity, pids }))
interval(100)
  .pipe(
    takeUntil(node.closing),
    map(olderProblems),
    skipWhile((problems) => problems.length === 0),
    distinctUntilChanged(isDeepStrictEqual),
  )
  .subscribe((problems) => report({ olderInHealth: { problems } }))
node.links.subscribe((links) => {
  const clients = [...links.values()].filter(({ occasional, state }) => occasional && state === 'up')
  report({ clients: clients.length })
})
if (setupMs !== undefined) await sleep(setupMs)
rx.handle(node, Double, ({ msg }) => sleep(5, 2 * msg), { offer: true }).subscribe()
node.inbox.subscribe(({ pid, msg, headers }) => {
  if (!(msg instanceof Uint8Array)) return
  const isIntact = Buffer.compare(msg, largeBytes()) === 0 && isDeepStrictEqual({ ...headers }, HEADERS)
  report(isIntact ? { envelopeFrom: pid } : { problem: `an envelope of ${pid} has changed` })
})
interval(200)
  .pipe(takeUntil(node.closing))
  .subscribe(() => {
    for (const pid of node.peers.value.keys()) {
      const msg = largeBytes()
      node.outbox.next({ pid, msg, headers: HEADERS, transfer: [msg.buffer] })
    }
  })
// An envelope to an instance that is leaving may be lost.
node.deadLetters.subscribe()
rx.listen(node, Beats).subscribe(({ pid }) => report({ heard: pid }))
interval(100).pipe(rx.publish(node, Beats, 'beat')).subscribe()
// The monotonic clock is that of the machine, so the times of all processes can be compared.
const job = new Observable(() => {
  report({ jobFromNs: Number(process.hrtime.bigint()) })
  return () => report({ jobUntilNs: Number(process.hrtime.bigint()) })
})
rx.onOneNode(node, 'job', () => job).subscribe()
await firstValueFrom(rx.synced(node))
report({ pid: node.pid })

const leaving = new AbortController()
const input = createInterface({ input: process.stdin })
input.on('line', async () => {
  rx.publishOne(node, Beats, 'beat', 0)
  report({ isPublished: await rx.whenPublished(node, Beats) })
})
input.on('close', () => leaving.abort())
for (let count = 0; !leaving.signal.aborted; count++) {
  const call = rx.request(node, rx.oneOf(), Double, count, { timeoutMs: 60_000 })
  const { pid, msg } = await firstValueFrom(call)
  report(msg === 2 * count ? { answeredBy: pid } : { problem: `${count} doubled is ${msg}` })
  await sleep(10)
}
await node.close()
