/** Channels in virtual time: isolation, faults, bad input, and peers without the feature. */
// @module-tag simulation
import * as t from 'io-ts'
import { interval, map, merge, tap } from 'rxjs'
import { afterEach, describe, expect, it, vi } from 'vitest'
import type { ClusterNode } from '../../../src/index.ts'
import {
  BROADCAST,
  defineRequest,
  handle,
  metricsText,
  replyWith,
  request,
  typed,
} from '../../../src/index.ts'
import { renderRecording, parseRecording } from '../../../src/node/recording/recording-text.ts'
import { replayRecording, simulate } from '../../../src/testing.ts'
import { collect } from '../collect.ts'
import { withoutChannels } from '../without-channels.ts'
import { World, peerOf } from '../world.ts'
import '../../support/refuse-warnings.ts'

let world = new World()
afterEach(() => {
  world.end()
  world = new World()
})
const pair = (settings = {}) => world.cluster(2, settings) as [ClusterNode, ClusterNode]
const messages = ({ inbox }: Pick<ClusterNode, 'inbox'>) =>
  collect(inbox.pipe(map(({ msg }) => msg)))

describe('a channel', () => {
  it('connects at its first envelope, and its link does not flicker', () => {
    const inner = world.transport()
    let dials = 0
    const two = world.open(2, [1, 2])
    const one = world.open(
      1,
      [1, 2],
      {},
      {
        name: 'counting',
        bind: (...all) => inner.bind(...all),
        connect: (...all) => (dials++, inner.connect(...all)),
      },
    )
    const got = messages(two.channel('jobs'))
    const jobs = one.channel('jobs')
    world.run(10_000)
    expect(dials).toBe(1)
    const states = collect(jobs.links.pipe(map((links) => links.get(2)?.state)))
    jobs.outbox.next({ pid: 2, msg: 'a' })
    world.run(10_000)
    expect([dials, got, states]).toEqual([2, ['a'], ['up']])
  })

  it('has its own queue and limits, and names itself in dead letters and metrics', () => {
    const [one, two] = pair()
    const jobs = one.channel('jobs', { bufSize: 2 })
    const [got, main] = [messages(two.channel('jobs')), messages(two)]
    const [all, own] = [collect(one.deadLetters), collect(jobs.deadLetters)]
    for (const msg of [1, 2, 3]) for (const { outbox } of [jobs, one]) outbox.next({ pid: 2, msg })
    world.run(100)
    expect([got, main]).toEqual([
      [1, 2],
      [1, 2, 3],
    ])
    expect(own).toMatchObject([{ channel: 'jobs', reason: 'queue-full', envelope: { msg: 3 } }])
    expect(all).toEqual(own)
    expect(jobs.stats()).toMatchObject({ sent: 3, delivered: 2, dead: 1, inFlight: 0 })
    expect(one.stats()).toMatchObject({ sent: 3, dead: 0 })
    expect(metricsText(one)).toMatch(/^rx_cluster_envelopes_dead_total\{.*channel="jobs"\} 1$/m)
  })

  it('keeps a request waiting until the peer opens it, and then connects at once', () => {
    const [one, two] = pair()
    const Length = defineRequest({ name: 'length', request: t.string, reply: t.number })
    const jobs = one.channel('jobs')
    const replies = collect(
      request(typed(jobs, t.string), 2, Length, 'four', {
        timeoutMs: 20_000,
        scheduler: world.scheduler,
      }),
    )
    const ready = collect(jobs.ready())
    world.run(10_000)
    expect(ready).toEqual([])
    expect(jobs.links.value.get(2)?.reason).toContain('has not opened channel "jobs"')
    handle(two.channel('jobs'), Length, ({ msg }) => msg.length).subscribe()
    world.run(1)
    expect(replies).toMatchObject([{ msg: 4 }])
    expect(ready).toHaveLength(1)
  })

  it('says that the peer never opened it', () => {
    const [one, two] = pair()
    const [dead, main] = [collect(one.deadLetters), messages(two)]
    one.channel('jobs', { ttlMs: 3_000 }).outbox.next({ pid: 2, msg: 'a' })
    world.run(3_100)
    expect(dead).toMatchObject([
      {
        reason: 'expired',
        outcome: 'not-delivered',
        detail: 'no-channel: peer 2 has not opened channel "jobs"',
      },
    ])
    expect([main, two.stats().channels]).toEqual([[], undefined])
  })

  it('says that the peer has no channels, and works once it is upgraded', () => {
    const one = world.open(1, [1, 2])
    const jobs = one.channel('jobs')
    const dead = collect(one.deadLetters)
    jobs.outbox.next({ pid: 2, msg: 'before the link' })
    const old = world.open(2, [1, 2], {}, withoutChannels(world.transport()))
    world.run(1_000)
    jobs.outbox.next({ pid: 2, msg: 'after it' })
    const expected = { reason: 'unsupported', detail: expect.stringContaining('does not support channels') }
    expect(dead).toMatchObject([expected, expected])
    void old.close()
    world.run(1_000)
    jobs.outbox.next({ pid: 2, msg: 'upgraded' })
    const got = messages(world.open(2, [1, 2]).channel('jobs'))
    world.run(1_000)
    expect(got).toEqual(['upgraded'])
    expect(jobs.stats()).toMatchObject({ sent: 3, delivered: 1, dead: 2 })
  })

  it('warns once if it holds back senders because nothing has subscribed, as the inbox does', () => {
    const warn = vi.fn()
    Object.assign(world.environment, { warn })
    const [one, two] = [world.open(1, [1, 2]), world.open(2, [1, 2], { bufSize: 10 })]
    two.channel('jobs')
    const send = (count: number) => {
      for (const { outbox } of [one, one.channel('jobs')])
        for (let msg = 0; msg < count; msg++) outbox.next({ pid: 2, msg })
      world.run(1_000)
    }
    send(9)
    expect(warn).not.toHaveBeenCalled()
    send(50)
    send(50)
    expect(warn.mock.calls.flat().toSorted()).toEqual([
      expect.stringContaining('node 2 is blocking its senders, because its channel "jobs" is full'),
      expect.stringContaining('node 2 is blocking its senders, because its inbox is full'),
    ])
    const got = messages(two)
    world.run(1_000)
    expect(got).toHaveLength(109)
  })

  it('follows peers that are removed, added and moved', () => {
    const [one, two] = pair()
    const jobs = one.channel('jobs')
    const [got, dead] = [messages(two.channel('jobs')), collect(one.deadLetters)]
    jobs.outbox.next({ pid: 2, msg: 'a' })
    one.removePeer(2)
    expect([dead[0]?.reason, jobs.links.value.size]).toEqual(['peer-removed', 0])
    one.addPeer({ pid: 2, endpoint: peerOf(9).endpoint })
    jobs.outbox.next({ pid: 2, msg: 'b' })
    world.run(1_000)
    one.addPeer(peerOf(2))
    world.run(100)
    expect(got).toEqual(['b'])
  })

  it('shares the rate of a peer with the inbox, and neither starves', () => {
    const [one, two] = pair({ maxMessagesPerSecond: 100 })
    const got = [messages(two), messages(two.channel('jobs'))]
    for (const { outbox } of [one, one.channel('jobs')]) {
      for (let msg = 0; msg < 2_000; msg++) outbox.next({ pid: 2, msg })
    }
    world.run(5_000)
    expect(got.flat().length).toBeLessThanOrEqual(602)
    for (const { length } of got) expect(length).toBeGreaterThan(150)
  })

  it('drains and completes with its node, also if it is opened after that', () => {
    const [one, two] = pair()
    const got = messages(two.channel('jobs'))
    const dead = collect(one.deadLetters)
    one.channel('jobs').outbox.next({ pid: 2, msg: 'queued' })
    void one.close()
    one.channel('jobs').outbox.next({ pid: 2, msg: 'late' })
    world.run(100)
    expect([got, dead]).toMatchObject([['queued'], [{ reason: 'closed' }]])
    const completed: string[] = []
    for (const { name, inbox, outbox, links, deadLetters } of [
      one.channel('jobs'),
      one.channel('new'),
    ]) {
      merge(inbox, outbox, links, deadLetters).subscribe({ complete: () => completed.push(name) })
    }
    expect(completed).toEqual(['jobs', 'new'])
  })

  it('refuses bad names, bad and conflicting limits, and a seventeenth', () => {
    const [one] = pair()
    for (const name of ['', 'Jobs', 'a b', 'a\n', 'a'.repeat(65), 7]) {
      expect(() => one.channel(name as string)).toThrow('name: expected 1 to 64')
    }
    expect(() => one.channel('rx/raft')).toThrow('reserved')
    expect(() => one.channel('0', { bufSize: -1 })).toThrow('limits.bufSize')
    expect(() => one.channel('0', { bufsize: 1 } as never)).toThrow('bufSize')
    const first = one.channel('0', { bufSize: 5 })
    expect(() => one.channel('0', { bufSize: 6 })).toThrow(
      'already open with a limit of 5, which cannot be changed to 6',
    )
    for (let index = 1; index < 16; index++) one.channel(`${index}`)
    expect(() => one.channel('more')).toThrow('at most 16')
    expect(one.channel('0')).toBe(first)
    expect(one.channel('0', { bufSize: 5 })).toBe(first)
  })

  it('is recorded and replayed', () => {
    const [one, two] = pair({ recordEvents: 100 })
    const echoOn = (name: string) => (node: ClusterNode) =>
      node.channel('jobs').inbox.pipe(replyWith(node.channel(name), ({ msg }) => msg))
    echoOn('jobs')(two).subscribe()
    one.channel('jobs').outbox.next({ pid: 2, msg: 'a' })
    world.run(100)
    const recording = parseRecording(renderRecording(two.recording() as never))
    expect(recording.events.filter((event) => 'channel' in event)).toMatchObject([
      { type: 'received' },
      { type: 'sent' },
    ])
    expect(replayRecording(recording, echoOn('jobs')).same).toBe(true)
    expect(replayRecording(recording, echoOn('other')).same).toBe(false)
  })

  // The simulation checks order, duplicates and the outcome of every envelope.
  it.each([1, 2, 3, 4, 5, 6, 7, 8])('delivers again after any faults, seed %i', (seed) => {
    const heard = new Set<string>()
    const protocol = (node: ClusterNode) =>
      merge(
        ...[node.channel('a'), node.channel('b')].flatMap(({ name, inbox, outbox }) => [
          interval(100).pipe(tap((msg) => outbox.next({ pid: BROADCAST, msg }))),
          inbox.pipe(tap(({ pid }) => heard.add(`${name} ${pid} ${node.pid}`))),
        ]),
      )
    simulate({ peers: 3, seed, protocol }, (sim) => {
      for (let round = 0; round < 8; round++) {
        const pid = 1 + Math.floor(Math.random() * 3)
        sim.run(Math.random() * 20)
        sim.partition(
          [pid],
          [1, 2, 3].filter((other) => other !== pid),
        )
        sim.run(Math.random() * 8_000)
        if (Math.random() < 0.5) {
          sim.crash(pid)
          sim.restart(pid)
        }
        sim.heal()
        sim.run(Math.random() ** 3 * 3_000)
      }
      sim.run(8_000)
      heard.clear()
      sim.run(300)
      expect(heard.size).toBe(12)
    })
  })
})
