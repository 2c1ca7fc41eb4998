/** Recordings of earlier releases parse and replay. */
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { merge, of } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { RELEASES, releasesSince } from '../../tools/checks/upgrade/releases.js'
import {
  DEFAULT_LIMITS,
  defineStream,
  defineTopic,
  listen,
  parseRecording,
  renderRecording,
  serve,
} from '../../src/index.ts'
import * as library from '../../src/index.ts'
import { LIMIT_KEYS } from '../../src/node/config/config-codecs.ts'
import { replayRecording } from '../../src/testing.ts'
import { VALUES, fixture } from './fixtures.ts'
import { burstOf } from './fixtures/bursts.js'
import { importOf } from './fixtures/imports.js'
import { ABSENCES, priceServerOf } from './fixtures/returns.js'

const textOf = (release: string) => readFileSync(fixture(`${release}/recording.jsonl`), 'utf8')

describe.each(RELEASES)('a recording of %s', (release) => {
  it('has every event and limit', () => {
    const recording = parseRecording(textOf(release))
    expect(recording).toMatchObject({ pid: 1, cluster: 'fixture', peers: [{ pid: 2 }, { pid: 3 }] })
    const former = { bufSize: 5000, maxStallMs: 0, callsAfterStall: 'send' }
    expect(recording.limits).toEqual({ ...DEFAULT_LIMITS, ...former, recordEvents: 99, peerTimeoutMs: 7000 })
    const links = [{ type: 'link', peer: 3, state: 'down' }, { type: 'link', peer: 2, state: 'up' }]
    expect(recording.events).toMatchObject([
      { type: 'started', incarnation: recording.incarnation },
      { type: 'sent', to: 2, msgId: 1000, msg: VALUES },
      ...(['0.5.0', '0.7.0', '0.9.0', '0.10.0', '0.11.0', '0.13.0', '0.14.0'].includes(release) ? links.toReversed() : links),
      { type: 'received', from: 2, re: 1000, msg: 'thanks' },
      { type: 'sent', to: 3, msgId: 1001, msg: 'never sent' },
      { type: 'dead', to: 3, msgId: 1001, reason: 'cancelled', outcome: 'not-delivered' },
      { type: 'closed' },
    ])
    expect(parseRecording(renderRecording(recording))).toEqual(recording)
  })

  it('replays', () => {
    const received: unknown[] = []
    replayRecording(parseRecording(textOf(release)), (node) => {
      node.outbox.next({ pid: 2, msg: VALUES })
      return node.inbox.subscribe(({ msg }) => received.push(msg))
    })
    expect(received).toEqual(['thanks'])
  })
})

it.each(releasesSince('0.3.0'))('replays the streams and topics of %s as the same', (release) => {
  const isNumber = (value: unknown): value is number => typeof value === 'number'
  const Count = defineStream({ name: 'count', request: isNumber, value: isNumber })
  const News = defineTopic({ name: 'news', value: isNumber })
  const recording = parseRecording(readFileSync(fixture(`${release}/flow-recording.jsonl`), 'utf8'))
  const { same, trace } = replayRecording(recording, (node) =>
    merge(
      serve(node, Count, ({ msg }) => Array.from({ length: msg }, (_, index) => index)),
      listen(node, News),
      node.inbox,
    ),
  )
  const outputs = trace.filter(({ type }) => type === 'output')
  expect(outputs).toMatchObject([{ value: { msg: 7 } }, { value: { msg: 'plain' } }])
  expect(same).toBe(true)
})

it('parses and replays a recording of version 3 that has every limit, as the next release may write it', () => {
  const [header = '', ...events] = textOf('0.16.0').split('\n')
  const fields = JSON.parse(header)
  const newer = { connect: 'eager', idleMs: 9_000, maxStreams: 9, maxDirectoryEntries: 9, topicBufBytes: 9_000, maxStallMs: 9_000, callsAfterStall: 'wait', maxTurnMs: 90 }
  const limits = { ...fields.limits, ...newer }
  expect(Object.keys(limits).toSorted()).toEqual(LIMIT_KEYS.toSorted())
  const recording = parseRecording([JSON.stringify({ ...fields, version: 3, limits }), ...events].join('\n'))
  expect(recording.limits).toEqual(limits)
  expect(replayRecording(recording).inbox.added).toEqual([])
})

it('translates the link states and dead-letter reasons of version 1', () => {
  const text = textOf('0.1.0')
    .replace(/connecting|down/g, 'busy')
    .replace('withdrawn', 'peer-gone')
  const { peers, events } = parseRecording(text)
  expect([peers[0], events[2], events[6]]).toMatchObject([
    { link: 'unresponsive' },
    { state: 'unresponsive' },
    { reason: 'peer-timeout' },
  ])
})

it('reads the error data of 0.4.0 as plain JSON, and keeps it when it is written again', () => {
  const recording = parseRecording(readFileSync(fixture('0.4.0/error-recording.jsonl'), 'utf8'))
  const data = recording.events.flatMap((event) => (event.type === 'received' ? [event.error?.data] : []))
  expect(data).toEqual([{ balance: { $bigint: '12' } }, { retryAt: '1970-01-01T00:00:00.000Z', bytes: { 0: 1 } }])
  expect(parseRecording(renderRecording(recording))).toEqual(recording)
})

it('reads the error data in a recording of version 3 with its dates and bytes', () => {
  const text = readFileSync(fixture('0.5.0/error-recording.jsonl'), 'utf8')
  expect(text).toContain('"version":3')
  const recording = parseRecording(text)
  const data = recording.events.flatMap((event) => (event.type === 'received' ? [event.error?.data] : []))
  expect(data).toEqual([{ balance: { $bigint: '12' } }, { retryAt: new Date(0), bytes: Uint8Array.of(1) }])
  expect(parseRecording(renderRecording(recording))).toEqual(recording)
})

describe.each(releasesSince('0.9.0'))('a server of %s with a retained map', (release) => {
  it.each(Object.keys(ABSENCES))('answers its caller in a replay after the %s', (absence) => {
    const recording = parseRecording(readFileSync(fixture(`${release}/${absence}-recording.jsonl`), 'utf8'))
    expect(replayRecording(recording, priceServerOf(library))).toMatchObject({ same: true })
    const changed = priceServerOf(library, ({ msg }) => of(msg < 5 ? msg : 0))
    expect(replayRecording(recording, changed).sends.added).not.toEqual([])
  })
})

it.each(releasesSince('0.13.0'))('replays a fetch that overtook a burst in %s', (release) => {
  const text = gunzipSync(readFileSync(fixture(`${release}/burst-recording.jsonl.gz`))).toString()
  expect(replayRecording(parseRecording(text), burstOf(library)).same).toBe(true)
})

it.each(releasesSince('0.14.0'))('replays an import that awaited its listener in %s', (release) => {
  const text = readFileSync(fixture(`${release}/import-recording.jsonl`), 'utf8')
  const recording = parseRecording(text)
  expect(replayRecording(recording, importOf(library)).same).toBe(true)
  const neverConfirmed = importOf({ ...library, whenPublished: () => of(false) })
  expect(replayRecording(recording, neverConfirmed).same).toBe(false)
})
