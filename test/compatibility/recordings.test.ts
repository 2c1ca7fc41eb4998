/** Recordings of earlier releases parse and replay. */
import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { DEFAULT_LIMITS, parseRecording, renderRecording } from '../../src/index.ts'
import { replayRecording } from '../../src/testing.ts'
import { VALUES, fixture } from './fixtures.ts'

const textOf = (release: string) => readFileSync(fixture(`${release}/recording.jsonl`), 'utf8')

describe.each(['e7af05f', '9a43740'])('a recording of %s', (release) => {
  it('has every event and limit', () => {
    const recording = parseRecording(textOf(release))
    expect(recording).toMatchObject({ pid: 1, cluster: 'fixture', peers: [{ pid: 2 }, { pid: 3 }] })
    expect(recording.limits).toEqual({ ...DEFAULT_LIMITS, recordEvents: 99, peerTimeoutMs: 7000 })
    expect(recording.events).toMatchObject([
      { type: 'started', incarnation: recording.incarnation },
      { type: 'sent', to: 2, msgId: 1000, msg: VALUES },
      { type: 'link', peer: 3, state: 'down' },
      { type: 'link', peer: 2, state: 'up' },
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

it('translates the link states and dead-letter reasons of version 1', () => {
  const text = textOf('e7af05f')
    .replace(/connecting|down/g, 'busy')
    .replace('withdrawn', 'peer-gone')
  const { peers, events } = parseRecording(text)
  expect([peers[0], events[2], events[6]]).toMatchObject([
    { link: 'unresponsive' },
    { state: 'unresponsive' },
    { reason: 'peer-timeout' },
  ])
})
