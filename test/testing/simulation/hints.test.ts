/** A single simulation says what its nodes would print, and what it has left untested. */
import * as rx from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type ClusterNode, replyWith } from '../../../src/index.ts'
import { clusterCommand, fake, runMarbleTests, simulate, simulateAsync } from '../../../src/testing.ts'
import type { SimulationOptions, World } from '../../../src/testing.ts'

type Options = Partial<SimulationOptions>
type Body = (world: World) => void

function collectHints(): string[] {
  const hints: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text) => {
    hints.push(`${text}`)
  })
  onTestFinished(() => spy.mockRestore())
  return hints
}

const messages = (node: ClusterNode) => node.inbox.pipe(rx.map(({ msg }) => msg))
const late = (ms: number) => (node: ClusterNode) => messages(node).pipe(rx.delay(ms))
const twice = (node: ClusterNode) => rx.merge(messages(node), late(20)(node))
const selfish = (node: ClusterNode) => node.outbox.next({ pid: node.pid, msg: 'vote' })
const broken = (node: ClusterNode) =>
  node.inbox.pipe(replyWith(node, ({ msg }) => (msg as { a: { b: 1 } }).a.b))
const wait: Body = (world) => world.run(100)

function burst(world: World) {
  world.sends(1, '(abc)')
  world.run(100)
}

describe.each([simulate, simulateAsync])('%o', (run) => {
  const test = async (options: Options, body: Body) =>
    run({ peers: 2, connected: true, protocol: messages, ...options }, body)
  const deaf: Options = { protocol: (_node, _local, _commands) => rx.NEVER }
  const once: Options = { protocol: (_node, _local, commands) => commands.pipe(rx.take(1)) }
  const small = { connected: false, limits: { bufSize: 1 } }

  const HINTS: [string, Options, Body][] = [
    ['would warn: node 1 has an unhandled dead letter (queue-full)', small, burst],
    ['dead letter (self)', { peers: 1, protocol: selfish, network: '(heal)' }, wait],
    ['through withSelf(node)', { peers: 1, protocol: selfish }, wait],
    ['no envelope arrived', { connected: false }, (world) => (world.sends(1, 'a'), world.run(2))],
    ['node 1 lost a command', once, (world) => (world.commands(1, '-a-b'), wait(world))],
    ['node 1 took no command', { ...deaf, network: '(crash 1)' }, (world) => (world.commands(1, '-a'), wait(world))],
    ['quiet saw no event', {}, (world) => (wait(world), world.check('quiet', () => rx.NEVER), wait(world))],
    ['no time passed', {}, (world) => expect(world.node(1).pid).toBe(1)],
    [
      "expectOutput(2) has values after its marbles: 'a' came in frame 21",
      { protocol: twice },
      (world) => (world.sends(1, 'a'), world.expectOutput(2).toBe('-a'), wait(world)),
    ],
  ]

  it.each(HINTS)('gives the hint "%s", unless strict is false', async (hint, options, body) => {
    const hints = collectHints()
    await test({ ...options, strict: false }, body)
    expect(hints).toEqual([])
    await test(options, body)
    expect(hints).toEqual([expect.stringContaining(hint)])
  })

  const WARNINGS: [string, Options, Body][] = [
    ['TypeError', { protocol: broken }, (world) => (world.sends(1, 'a'), wait(world))],
    ['"crash 2" was due 902 ms later, and 1 more', { network: '(heal) 1s -(crash 2)(heal)' }, wait],
    ['envelope "b" of node 1 was due', {}, (world) => (world.sends(1, 'a 1s b'), wait(world))],
    ['no protocol', { protocol: undefined }, (world) => world.expectOutput(1).toBe('-')],
    ['no time passed', {}, () => undefined],
    ['has no third parameter', {}, (world) => (world.commands(1, '-'), wait(world))],
    ['no time passed', {}, (world) => world.always('up', () => world.node(1).pid === 1)],
    ['node 1 took no command', deaf, (world) => (world.commands(1, 'a'), wait(world))],
    [
      'expectInbox(1): the run ended before its marbles',
      {},
      (world) => {
        world.expectLinks(1).toBe('100ms ')
        world.at(50, () => world.expectInbox(1).toBe('1s '))
      },
    ],
  ]

  it.each(WARNINGS)('fails with "%s", and names the way out', async (text, options, body) => {
    const hints = collectHints()
    await test({ ...options, strict: false }, body)
    expect(hints).toEqual([])
    const error = await test(options, body).catch((thrown) => thrown)
    expect(error.message).toContain(text)
    const { check } = error.violation
    expect(error.message).toContain(`set strict: { allow: [${JSON.stringify(check)}] }`)
    await test({ ...options, strict: { allow: [check] } }, body)
  })

  const RIGHT: [string, Options, Body][] = [
    ['dead letters that follow a fault', { ...small, network: '(cut 1>2)' }, burst],
    [
      'dead letters that it watches',
      small,
      (world) => {
        world.expectDead(1).toBe('(xx)', { x: expect.objectContaining({ reason: 'queue-full' }) })
        burst(world)
      },
    ],
    [
      'a later value that other marbles draw',
      {},
      (world) => {
        world.sends(1, 'a 99ms b')
        world.expectInbox(2).toBe('-a')
        wait(world)
        world.expectInbox(2).toBe('-b')
      },
    ],
    [
      'the first beats of an endless protocol',
      { protocol: () => rx.timer(0, 100).pipe(rx.map(() => 'a')) },
      (world) => (world.expectOutput(1).toBe('a 99ms a'), world.expectDead(1).toBe('1s ')),
    ],
    [
      'a node that closes after the marbles',
      {},
      (world) => {
        world.expectInbox(2).toBe('--')
        wait(world)
        void world.as(2, (node) => node.close())
        wait(world)
      },
    ],
  ]

  it.each(RIGHT)('gives no hint for %s', async (_, options, body) => {
    const hints = collectHints()
    await test(options, body)
    expect(hints).toEqual([])
  })

  it('names the file and line of the test in a hint', async () => {
    const hints = collectHints()
    const [, line] = /hints\.test\.ts:(\d+)/.exec(new Error('here').stack ?? '')!
    await run({ peers: 1 }, (world) => void world.node(1))
    expect(hints).toEqual([expect.stringContaining(`(in the test at hints.test.ts:${Number(line) + 1})`)])
  })

  it('shows the warning that explains a failure', async () => {
    const hints = collectHints()
    const body: Body = (world) => (world.expectInbox(2).toBe('-----(abc)'), burst(world))
    await expect(test(small, body)).rejects.toThrow('expectInbox(2)')
    expect(hints).toEqual([expect.stringContaining('queue-full')])
  })

  it('draws a late value where it came, though the test has ended before', async () => {
    const body: Body = (world) => (world.sends(1, 'a'), world.expectOutput(2).toBe('-a'))
    await expect(test({ protocol: late(5) }, body)).rejects.toMatchObject({
      violation: { atMs: 6, detail: expect.stringContaining('actual   ------a') },
    })
  })

  it('reports the marbles, and not what fails while it waits for a missing value', async () => {
    const body: Body = (world) => {
      world.always('early', () => world.nowMs < 50)
      world.expectOutput(2).toBe('-a')
    }
    await expect(test({}, body)).rejects.toThrow('expectOutput(2)')
  })

  it('names a matcher that has failed', async () => {
    const body: Body = (world) => {
      world.sends(1, 'a')
      world.expectInbox(2).toBe('-0', [expect.objectContaining({ id: 1 })])
    }
    await expect(test({}, body)).rejects.toThrow('0 = "ObjectContaining { id: 1 }"')
  })

  it('compares values with cycles, and passes despite a later one', async () => {
    const hints = collectHints()
    const cycle = () => ((one) => Object.assign(one, { one }))({})
    const protocol = () => rx.timer(0, 30).pipe(rx.take(2), rx.map(cycle))
    await test(
      { protocol },
      (world) => (world.expectOutput(1).toBe('a', { a: cycle() }), wait(world)),
    )
    expect(hints).toEqual([expect.stringContaining('came in frame 30')])
  })
})

it.each([
  ['show=inbox', ['in the marble test "a burst", a real node 1 would warn']],
  ['show=dead', []],
])('a text test with %s gives its hints', (show, expected) => {
  const hints = collectHints()
  const text = `# a burst\ncluster 2 opening bufSize=1 ${show}\noutbox1 (abc)\n----`
  runMarbleTests(text, 'burst.txt', [clusterCommand()], { throwOnFailure: false })
  expect(hints).toEqual(expected.map((one) => expect.stringContaining(one)))
})

it('a test that only calls a fake needs no time', async () => {
  const hints = collectHints()
  const db = fake('db', () => ({ get: () => 1 }))
  await simulateAsync({ peers: 1 }, async () => expect(await db.get()).toBe(1))
  expect(hints).toEqual([expect.stringContaining('no time passed')])
})

it.each([
  ['show=output', 'no protocol: the test watches outputs'],
  ['protocol=broken', /TypeError in replyWith.*throw a plain Error/s],
])('a text test with %s fails with "%s"', (options, message) => {
  const text = `# a slip\ncluster 2 ${options}\noutbox1 a---\n----`
  expect(() => runMarbleTests(text, 'slip.txt', [clusterCommand({ broken })])).toThrow(message)
})
