/** Calls written against e7af05f compile and work. */
import { EventEmitter } from 'node:events'
import { readFileSync } from 'node:fs'
import * as t from 'io-ts'
import {
  NEVER,
  Subject,
  Subscription,
  VirtualTimeScheduler,
  asyncScheduler,
  concat,
  firstValueFrom,
  map,
  of,
  throwError,
  timer,
} from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../src/index.ts'
import * as testing from '../../src/testing.ts'
import { fixture } from './fixtures.ts'

const pair = (body: (one: rx.ClusterNode, two: rx.ClusterNode, world: testing.World) => void) =>
  testing.simulate({ peers: 2, joined: true }, (world) => body(world.node(1), world.node(2), world))

describe('operators', () => {
  it('ofType, byPeer, suspect, and bounded with pause', () => {
    pair((one, two, world) => {
      const [done, groups, suspects]: [number[], number[], number[]] = [[], [], []]
      const rejects: rx.Rejected[] = []
      const work = ({ msg }: rx.Envelope<number>) => timer(100).pipe(map(() => msg))
      const post: rx.Post = two
      post.inbox
        .pipe(
          rx.ofType(t.number, { next: (reject) => rejects.push(reject) }),
          rx.bounded(1, work, { concurrency: 1, overflow: rx.pause(two) }),
        )
        .subscribe((msg) => done.push(msg))
      post.inbox.pipe(rx.byPeer(post.peers)).subscribe(({ key }) => groups.push(key))
      post.inbox.pipe(rx.suspect({}, asyncScheduler)).subscribe(({ pid }) => suspects.push(pid))
      of(1, 2, 'x', 3, 4).pipe(rx.toPeer(2)).subscribe(one.outbox)
      world.run(50)
      expect(two.stats().pauses).toBe(1)
      world.run(30_000)
      expect([done, groups, suspects[0]]).toEqual([[1, 2, 3, 4], [1], 1])
      expect(rejects).toMatchObject([{ envelope: { msg: 'x' } }])
    })
  })

  it('pause takes a source that returns a function', () => {
    let pauses = 0
    const overflow = rx.pause({ pause: () => (pauses++, () => void pauses--) })
    const running = concat(of(1, 2), NEVER)
      .pipe(rx.bounded(1, () => NEVER, { concurrency: 1, overflow }))
      .subscribe()
    expect(pauses).toBe(1)
    running.unsubscribe()
    expect(pauses).toBe(0)
  })

  it('replyWith takes an observer of failures', () => {
    pair((one, two, world) => {
      const failures = new Subject<rx.Unanswered<unknown>>()
      const errors: unknown[] = []
      failures.subscribe(({ error }) => errors.push(error))
      two.inbox.pipe(rx.replyWith(two, () => throwError(() => 'no'), failures)).subscribe()
      one.outbox.next({ pid: 2, msg: 1 })
      world.run(100)
      expect(errors).toEqual(['no'])
    })
  })

  it('retryBackoff and request take randomness and a scheduler as arguments', () => {
    pair((one) => {
      const scheduler = new VirtualTimeScheduler()
      const times: number[] = []
      const observer = { error: () => times.push(scheduler.now()) }
      const retry = rx.retryBackoff({ count: 1, baseMs: 100 }, () => 0.5, scheduler)
      throwError(() => 'no')
        .pipe(retry)
        .subscribe(observer)
      rx.request(one, { pid: 2, msg: 1 }, { timeoutMs: 70 }, undefined, scheduler).subscribe(
        observer,
      )
      scheduler.flush()
      expect(times).toEqual([50, 70])
    })
  })
})

describe('nodes', () => {
  const environment = {
    scheduler: asyncScheduler,
    chance: Math.random,
    monotonicMs: () => performance.now(),
    soon: (work: () => void) => queueMicrotask(work),
  }
  const config: unknown = JSON.parse(readFileSync(fixture('e7af05f/config.json'), 'utf8'))

  it('have delPeer, unheard, and a pause that is a function and a Subscription', () => {
    pair((one) => {
      const [resume, paused] = [one.pause(), one.pause()]
      new EventEmitter().on('drain', resume).emit('drain')
      resume()
      expect([resume.closed, paused.closed, one.stats().pauses]).toEqual([true, false, 1])
      expect(paused instanceof Subscription).toBe(true)
      const owner = new Subscription()
      owner.add(paused)
      owner.unsubscribe()
      one.delPeer(2)
      expect([one.peers.value.size, one.stats().pauses, one.stats().unheard]).toEqual([0, 0, 0])
    })
  })

  it.each(['e7af05f', '9a43740'])('open the config file of %s', async (release) => {
    const transport = rx.memoryTransport({ soon: environment.soon })
    await using node = await rx.createNode(fixture(`${release}/config.json`), 1, { transport })
    expect(node.recording()?.limits).toMatchObject({ recordEvents: 99, peerTimeoutMs: 7000 })
  })

  it('refuse two values for one limit', async () => {
    const opening = rx.createNode(config, 1, { record: 1, recordEvents: 2 })
    await expect(opening).rejects.toThrow('record: unknown ')
  })

  it('take the former options, environment, transport, probe and arguments of openNode', async () => {
    const memory = rx.memoryTransport({ soon: environment.soon })
    const gone = new Subject<void>()
    const transport: rx.Transport = {
      ...memory,
      bind: (endpoint, options, listener: rx.Listener) => {
        const own = {
          ...listener,
          disconnected: undefined,
          gone: (id: rx.ConnectionId) => (listener.gone(id), gone.next()),
        }
        return memory.bind(endpoint, options, own as never)
      },
    }
    const peerGoneMs = rx.DEFAULT_LIMITS.peerGoneMs / 2
    await using one = await rx.createNode(config, 1, { transport, environment, peerGoneMs })
    expect(one.recording()?.limits.peerTimeoutMs).toBe(30_000)
    const own: rx.NodeConfig = {
      ...rx.DEFAULT_LIMITS,
      record: 5,
      pid: 2,
      cluster: 'fixture',
      bind: one.peers.value.get(2)!.endpoint,
      peers: new Map([[1, { pid: 1, endpoint: await firstValueFrom(one.bound()) }]]),
      members: new Map(),
      insecure: false,
    }
    const sent: unknown[] = []
    const two = rx.openNode(environment, own, transport, {
      sent: (to, msgId, re, open) => sent.push([to, msgId, re, open()]),
      dead: () => undefined,
      received: () => undefined,
    })
    two.outbox.next(rx.reply({ pid: 1, msgId: 7 }, 'hello'))
    expect(await firstValueFrom(one.inbox)).toMatchObject({ pid: 2, msg: 'hello' })
    expect(sent).toEqual([[1, 1000, 7, 'hello']])
    expect(two.recording()?.limits.recordEvents).toBe(5)
    await Promise.all([firstValueFrom(gone), two.close()])
  })

  it('ask a transport for its room', async () => {
    const room = () => ({ need: 9, have: 1, limit: 10 })
    const transport: rx.Transport = { ...rx.memoryTransport({ soon: environment.soon }), room }
    const peers = Array.from({ length: 50 }, (_, pid) => ({ pid, endpoint: `inproc://${pid}` }))
    await expect(rx.createNode({ peers }, 1, { transport })).rejects.toMatchObject({
      code: 'DESCRIPTORS_EXHAUSTED',
    })
  })
})

describe('simulations', () => {
  it('take former limits and faults, and have join, life and chance', () => {
    const mend = { type: 'mend', from: 1, to: 2, both: true } as const
    const network = [{ atMs: 500, fault: mend }]
    testing.simulate({ peers: 2, limits: { record: 3 }, network }, (world) => {
      const faults: string[] = []
      world.trace.subscribe((event) => event.type === 'fault' && faults.push(event.fault))
      world.join()
      expect(world.node(1).links.value.get(2)?.state).toBe('up')
      expect(world.node(1).recording()?.limits.recordEvents).toBe(3)
      world.inject({ type: 'shape', way: {}, conditions: { drop: 0.5 } })
      world.run(600)
      expect(faults).toEqual([expect.stringContaining('drop'), testing.renderFault(mend)])
      world.inject('crash 1; restart 1')
      expect(world.as(1, (_, { life, chance }) => [life, chance() < 1])).toEqual([1, true])
    })
  })

  it('explore and replay a former scenario', async () => {
    const protocol: testing.ToldProtocol = (_node, _local, commands) => commands
    const common = { peers: 3, protocol, untilMs: 3000 }
    const scenario = { ...common, peersLeast: 3, calmMs: 100, faults: { lastsMs: 5 } }
    const current = { ...common, minPeers: 3, recoveryMs: 100, faults: { durationMs: 5 } }
    const { minEvents, minFaults } = await testing.explore({ scenario: current, seeds: 2 })
    const { eventsLeast, faultsLeast } = await testing.explore({ scenario, seeds: 2 })
    expect([eventsLeast, faultsLeast]).toEqual([minEvents, minFaults])
    const { plan } = testing.replay('seed 1; peers 3; until 100; 5 mend 1>2; 9 tell 1 go', scenario)
    expect(plan).toMatchObject({
      faults: [{ fault: { type: 'restore' } }],
      commands: [{ name: 'go' }],
    })
    const span = { peers: 3, untilMs: 9000 }
    expect(testing.chaos(() => 0.4, { ...span, lastsMs: 5 })).toEqual(
      testing.chaos(() => 0.4, { ...span, durationMs: 5 }),
    )
  })
})

describe('stanzas', () => {
  it('are parsed, compared, rewritten and drawn', () => {
    const verb: testing.Verb = {
      name: 'from',
      usage: 'from PID',
      build: (bench) => ({ result: bench.mail('source').pipe(rx.fromPeer(Number(bench.word(0)))) }),
    }
    const text = '# one sender\nfrom 2\nsource -a-b|\na = 2: 1\nb = 3: 1\n----\n'
    const placed = testing.parseStanzas(text, 'a.txt')[0]!
    expect(placed.place).toEqual({ path: 'a.txt', line: 1, command: 2, rule: 6, end: 6 })
    expect(placed.stanza.given.definitions[0]?.value.kind).toBe('mail')
    expect(testing.compare(text, placed, [verb])).toMatchObject({
      written: [],
      drawn: ['result -a--|'],
    })
    expect(testing.rewriteFile(text, 'a.txt', [verb])).toBe(`${text}result -a--|\n`)
    expect(testing.stanzaSvg(placed.stanza)).toContain('one sender')
    expect(() => testing.runStanzas(text, 'a.txt', [])).toThrow(testing.StanzaError)
  })

  it('run a cluster with the former words', () => {
    const text =
      '# removed\ncluster 2 show=dead peerGoneMs=900\ntell1 -d\noutbox1 --a\nd = delete 2\na = to 2: 1\n----\n'
    const [comparison] = testing.runStanzas(text, 'a.txt', [testing.clusterStanzas()])
    expect(comparison?.drawn.join()).toContain('unknown-pid')
  })
})
