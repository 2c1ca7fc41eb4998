/** One protocol with commands and durable state runs unchanged in every runner. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import * as rx from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { describe, expect, it } from 'vitest'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { type ClusterNode, durableLog, durableState } from '../../../src/index.ts'
import { fileStorage, openStore } from '../../../src/raft.ts'
import { clusterCommand, replay, replayAsync, runMarbleTests } from '../../../src/testing.ts'
import { simulate, simulateAsync, testNodes } from '../../../src/testing.ts'
import type { Local, Scenario, SimulationOptions, TraceEvent, World } from '../../../src/testing.ts'
import { allowWarnings } from '../../support/warnings.ts'

type Add = { readonly name: 'add'; readonly args: number }
type Commands = rx.Observable<Add>

const FOLDER = join(tempFolder(), 'never-created')
const add = (args: number): Add => ({ name: 'add', args })

function sums(node: ClusterNode, disk: Local['disk'] | string, commands: Commands) {
  return durableState(node, disk, { sum: 0 }).pipe(
    rx.switchMap((state) =>
      commands.pipe(rx.concatMap(({ args }) => state.save({ sum: state.value.sum + args }))),
    ),
    rx.map(({ sum }) => sum),
  )
}

const PROTOCOLS = {
  'local.disk': (node: ClusterNode, { disk }: Local, commands: Commands) =>
    sums(node, disk, commands),
  'a folder': (node: ClusterNode, _: Local, commands: Commands) => sums(node, FOLDER, commands),
}

const outputsIn = (trace: readonly TraceEvent[]) =>
  trace.flatMap((event) => (event.type === 'output' ? [event.value] : []))

describe.each(Object.entries(PROTOCOLS))('a sum on %s survives a restart', (_, protocol) => {
  it.each([simulate, simulateAsync])('in %o', async (run) => {
    const network = '--(crash 1; restart 1)'
    await run({ peers: 1, frameMs: 100, network, protocol }, (world) => {
      world.commands(1, '-1-2', { 1: add(1), 2: add(2) })
      world.expectOutput(1).toBe('-1-3', { 1: 1, 3: 3 })
    })
    expect(existsSync(FOLDER)).toBe(false)
  })

  it.each([false, true])('in a scenario with async: %s', async (async) => {
    const plan = 'seed 1; peers 1; until 400; 200 crash 1; 200 restart 1'
    const commands = '100 command 1 add 1; 300 command 1 add 2'
    const scenario: Scenario<Add> = { peers: 1, untilMs: 400, protocol, async }
    const line = `${plan}; ${commands}`
    const { trace } = async ? await replayAsync(line, scenario) : replay(line, scenario)
    expect(outputsIn(trace)).toEqual([1, 3])
  })

  it('in a text test', () => {
    const text = `
      # a sum survives a restart
      cluster 1 tick=100ms protocol=sums
      network  --r--
      command1 -a-b-
      r = crash 1; restart 1
      a = {"name":"add","args":1}
      b = {"name":"add","args":2}
      ----
      output1  -p-q-
      p = 1
      q = 3`
    const [result] = runMarbleTests(text, 'sums.txt', [clusterCommand({ sums: protocol })])
    expect(result).toMatchObject({ actual: ['output1  -p-q-', 'p = 1', 'q = 3'] })
    expect(result?.difference).toBeUndefined()
  })
})

describe('a folder', () => {
  it('is a disk of its own for each node of testNodes, and takes no time', () => {
    const scheduler = new TestScheduler((actual, expected) => expect(actual).toEqual(expected))
    scheduler.run(({ cold, expectObservable }) => {
      const [one, two] = testNodes(scheduler, 2)
      const adds = cold('-a-a', { a: add(1) })
      expectObservable(sums(one, FOLDER, adds), '^----!').toBe('-a-b', { a: 1, b: 2 })
      expectObservable(sums(one, FOLDER, adds), '------^').toBe('-------a-b', { a: 3, b: 4 })
      expectObservable(sums(two, FOLDER, adds)).toBe('-a-b', { a: 1, b: 2 })
      const appended = durableLog(two, `${FOLDER}/log`).pipe(
        rx.switchMap((log) => log.append(['x']).pipe(rx.map(() => log.lastIndex))),
      )
      expectObservable(appended).toBe('a', { a: 1 })
    })
    expect(existsSync(FOLDER)).toBe(false)
  })

  it('holds a store in a synchronous simulation', () => {
    const protocol = (node: ClusterNode) =>
      openStore(node, { group: 's', members: [1], storage: fileStorage(FOLDER) }).put('a', 1)
    simulate({ peers: 1, frameMs: 10_000, protocol }, (world) =>
      world.expectOutput(1).toBe('a', { a: expect.anything() }),
    )
    expect(existsSync(FOLDER)).toBe(false)
  })
})

describe.each([simulate, simulateAsync])('a command in %o', (run) => {
  const echo = (_: ClusterNode, _local: Local, commands: rx.Observable<string>) => commands
  const test = async (options: Partial<SimulationOptions>, body: (world: World) => void) =>
    run({ peers: 1, connected: true, protocol: echo, ...options }, body)

  it('waits during a pause, and keeps its turn', () =>
    test({ network: '-(pause 1)--(resume 1)' }, (world) => {
      world.commands(1, 'a-bcd')
      world.expectOutput(1).toBe('a---(bcd)')
    }))

  it('is lost while its process is down', () =>
    test({ network: '-(crash 1)-(restart 1)' }, (world) => {
      world.commands(1, 'a-b-c')
      world.expectOutput(1).toBe('a---c')
    }))

  it('sets off timers of its process', () => {
    const protocol: typeof echo = (_node, _local, commands) => commands.pipe(rx.delay(100))
    return test({ network: '20ms (timeout 1)', protocol }, (world) => {
      world.commands(1, 'a')
      world.expectOutput(1).toBe('20ms a 200ms ')
    })
  })

  it('reaches a protocol that is wrapped with a rest parameter', () =>
    test({ protocol: (...args: Parameters<typeof echo>) => echo(...args) }, (world) => {
      world.commands(1, 'a')
      world.expectOutput(1).toBe('a')
    }))

  it('takes the same marbles as an envelope', () => {
    const [marbles, values] = ['1-🙂-|', { 1: { pid: 2, msg: 'a' }, '🙂': { pid: 2, msg: 'b' }, z: { pid: 2, msg: 'z' } }]
    return test({ peers: 2 }, (world) => {
      world.commands(1, marbles, values)
      world.sends(1, marbles, values)
      world.expectOutput(1).toBe('1-🙂 1s ', values)
      world.expectInbox(2).toBe('-a-b 1s ')
    })
  })

  it.each(['commands', 'sends'] as const)('is refused in %s without a value, beside an unused one', async (lane) => {
    const body = (world: World) => world[lane](1, 'a', { b: { pid: 1, msg: 'b' } })
    await expect(test({}, body)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  it('leaves a third parameter its default', () => {
    allowWarnings(/^node 1 lost a command/)
    const strict = { allow: ['world.commands', 'node 1 took no command'] }
    return test({ strict, protocol: (_node, _local, word = 'hi') => rx.of(word) }, (world) => {
      world.commands(1, 'a')
      world.expectOutput(1).toBe('a', { a: 'hi' })
    })
  })
})

it('a text test holds a command during a pause, and passes it to a parameter with a default', () => {
  const text = `
    # a paused node
    cluster 1 protocol=echo
    network  p--r-
    command1 -a---
    p = pause 1
    r = resume 1
    a = 7
    ----
    output1  ---a-`
  const echo = (_: ClusterNode, _local: Local, commands = rx.NEVER) => commands
  const [result] = runMarbleTests(text, 'pause.txt', [clusterCommand({ echo: echo as never })])
  expect(result?.actual).toEqual(['output1  ---a-'])
})
