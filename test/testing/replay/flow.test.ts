/** Recordings with streams, services, topics and presence. */
import {
  firstValueFrom as first,
  lastValueFrom,
  map,
  merge,
  of,
  take,
  throwError,
  toArray,
} from 'rxjs'
import { beforeAll, expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { replayRecording, simulate } from '../../../src/testing.ts'

const any = (value: unknown): value is unknown => value !== undefined
const Rows = rx.defineStream({ name: 'rows', request: any, value: any })
const Ask = rx.defineRequest({ name: 'ask', request: any, reply: any })
const News = rx.defineTopic({ name: 'news', value: any })
const Echo = rx.defineTopic({ name: 'echo', value: any })
const Online = rx.definePresence({ name: 'online', value: any })
/** More than one demand, and more than one envelope. */
const ROWS = [...Array.from({ length: 600 }, (_, index) => index), 'x'.repeat(900)]

const provider =
  ({ rows = ROWS as never, reply = 'pong', echo = 'heard', state = 'here' } = {}) =>
  (node: rx.Mailbox) =>
    merge(
      rx.serve(node, Rows, () => rows),
      rx.handle(node, Ask, () => reply, { offer: true }),
      rx.listen(node, News).pipe(
        map(() => echo),
        rx.publish(node, Echo, 'a'),
      ),
      of(state).pipe(rx.track(node, Online, 'ann')),
    )
const caller = (node: rx.Mailbox) =>
  rx.observe(node, 1, Rows, 'all', { demand: 100, timeoutMs: 50_000 })

let provided: rx.Recording
let called: rx.Recording
beforeAll(async () => {
  const transport = rx.memoryTransport({ microtask: queueMicrotask })
  const peers = [1, 2, 3].map((pid) => ({ pid, endpoint: `inproc://recorded-flow-${pid}` }))
  const config = { peers, recordEvents: 9_999, maxMessageBytes: 1_000 }
  const nodes = peers.map(({ pid }) => rx.openNode(config, pid, { transport }))
  const [one, two, three] = nodes as [rx.ClusterNode, rx.ClusterNode, rx.ClusterNode]
  provider()(one).subscribe()
  expect(await lastValueFrom(caller(two).pipe(toArray()))).toEqual(ROWS)
  const echoed = first(rx.listen(three, Echo))
  await first(rx.request(three, rx.oneOf(), Ask, 'ping', { timeoutMs: 50_000 }))
  of('news')
    .pipe(rx.publish(three, News, 'a'), take(1))
    .subscribe()
  await echoed
  for (const node of nodes) await node.close()
  const saved = (node: rx.ClusterNode) => rx.parseRecording(rx.renderRecording(node.recording()!))
  ;[provided, called] = [saved(one), saved(two)]
})

it('replays a provider as the same', () => {
  expect(replayRecording(provided, provider())).toMatchObject({ same: true, reasons: [] })
})

it('replays a caller as the same, with all its values', () => {
  const { same, trace } = replayRecording(called, caller)
  expect(trace.flatMap((event) => (event.type === 'output' ? event.value : []))).toEqual(ROWS)
  expect(same).toBe(true)
})

it.each([
  ['value', { rows: ROWS.with(300, -1) }],
  ['order of values', { rows: ROWS.with(0, 1).with(1, 0) }],
  [
    'end',
    {
      rows: merge(
        ROWS,
        throwError(() => new Error('no')),
      ),
    },
  ],
  ['reply', { reply: 'other' }],
  ['message', { echo: 'other' }],
  ['presence', { state: 'other' }],
])('notices another %s', (_, change) => {
  const { same, sends, reasons } = replayRecording(provided, provider(change as never))
  expect([same, reasons]).toEqual([
    false,
    [expect.stringContaining('If the protocol is unchanged')],
  ])
  expect(sends.missing).toContainEqual(expect.objectContaining({ channel: 'rx/flow' }))
})

it('reads this traffic without a protocol, and says that nothing answers it', () => {
  expect(replayRecording(provided)).toMatchObject({
    inbox: { missing: [], added: [] },
    reasons: [expect.stringContaining('the replayed protocol does not')],
  })
})

it.each([
  [
    'has lost its start',
    () => ({ dropped: 20, events: provided.events.slice(20) }),
    'recordEvents',
  ],
])('says why a recording that %s differs', (_, change, reason) => {
  const replay = replayRecording({ ...provided, ...change() }, provider({ reply: 'other' }))
  expect(replay.reasons).toContainEqual(expect.stringContaining(reason))
})

it('runs the calls that follow a silent outage, although the replay fetches at other times', () => {
  const Settings = rx.defineTopic({ name: 'settings', value: any, retain: 1 })
  const calls: unknown[] = []
  const protocol = (node: rx.Mailbox) =>
    merge(rx.retainedMap(node, Settings), rx.handle(node, Ask, ({ msg }) => calls.push(msg), { offer: node.pid === 1 }))
  const recording = simulate({ peers: 3, protocol, limits: { recordEvents: 999 } }, (world) => {
    world.run(2_050)
    world.inject('cut 1-2')
    world.run(15_000)
    world.inject('restore 1-2')
    for (const msg of ['at once', 'later']) {
      world.as(2, (node) => rx.request(node, rx.oneOf(), Ask, msg).subscribe())
      world.run(1_000)
    }
    return world.node(1).recording()!
  })
  expect(calls.splice(0)).toEqual(['at once', 'later'])
  replayRecording(recording, protocol)
  expect(calls).toEqual(['at once', 'later'])
})
