/** What `maxStallMs` keeps for a peer that pauses. Each message here has 1 MiB. */
import { map } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import { AnyNews, type On, cluster, upTo } from '../cluster.ts'
import { warningsOf } from '../warnings-of.ts'

const BODY = new Uint8Array(2 ** 20)
const topicOf = (name: string) => rx.defineTopic({ name, value: AnyNews.value })

function tools(on: On, world: World) {
  const warnings = warningsOf(world.node(1))
  // A simulation expects losses beside its faults, and would not warn of them.
  flowOf('test', world.node(1)).mesh.environment.expectsDeadLetter = () => false
  on(1, (node) => rx.synced(node))
  function hear(pid: number, name = 'hooks') {
    const heard = { numbers: [] as number[], missed: 0 }
    const missed = ({ count = Infinity }: rx.Missed) => void (heard.missed += count)
    heard.numbers = on(
      pid,
      (node) =>
        rx.listen(node, topicOf(name), '>', { missed }).pipe(map(({ subject }) => +subject)),
      500,
    ).values
    return heard
  }
  function send(count: number, everyMs: number, name = 'hooks') {
    for (const number of upTo(count)) {
      world.as(1, (node) => rx.publishOne(node, topicOf(name), `${number}`, BODY))
      if (everyMs > 0) world.run(everyMs)
    }
  }
  function paused(pids: number[], meanwhile: () => void) {
    for (const pid of pids) world.pause(pid)
    meanwhile()
    for (const pid of pids) world.resume(pid)
    world.run(5_000)
  }
  return { world, warnings, hear, send, paused }
}

function run(
  body: (all: ReturnType<typeof tools>) => void,
  limits: SimulationOptions['limits'] = {},
) {
  cluster((on, world) => body(tools(on, world)), {
    peers: 2,
    limits,
  })
}

it('a topic keeps topicBufBytes, and the warning names both', () =>
  run(({ hear, send, paused, warnings }) => {
    const heard = hear(2)
    paused([2], () => send(38, 100))
    expect(heard).toEqual({ numbers: upTo(33), missed: 5 })
    expect(warnings).toEqual([
      expect.stringContaining('topic "hooks", and topicBufBytes is 33554432'),
    ])
  }))

it.each([100, 1_500])('a pause loses nothing of a message every %i ms', (everyMs) =>
  run(({ hear, send, paused }) => {
    const heard = hear(2)
    paused([2], () => send(14, everyMs))
    expect(heard).toEqual({ numbers: upTo(14), missed: 0 })
  }),
)

it('after a burst beyond topicBufBytes during a pause, a close still delivers the message of another topic', () =>
  run(({ world, hear, send }) => {
    const [, results] = [hear(2), hear(2, 'results')]
    world.inject('bandwidth 4000000 1>2')
    world.pause(2)
    send(28, 80)
    world.resume(2)
    send(1, 0, 'results')
    world.as(1, (node) => void node.close())
    world.run(6_000)
    expect(results.numbers).toEqual([0])
  }, { topicBufBytes: 2 ** 23 }))
