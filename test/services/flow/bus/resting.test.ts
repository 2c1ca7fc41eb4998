/** Random programs on a bus without a roster, whose roll calls leave associations that rest. */
import { expect, it } from 'vitest'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'
import * as rx from '../../../../src/index.ts'
import type { World } from '../../../../src/testing.ts'
import { AnyNews, cluster, see, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

const { value } = AnyNews
const PIDS = [1, 2, 3, 4, 5, 6]
const TOPICS = upTo(12).map((n) => rx.defineTopic({ name: `topic-${n}`, value }))
const Echo = rx.defineRequest({ name: 'echo', request: value, reply: value })
const SEEDS = Number(process.env['SEEDS'] ?? 16)

/** Returns what has gone wrong in a run without faults. */
function problemsOf(world: World, seed: number): string[] {
  const random = seededRandom(seed)
  const pick = <T>(list: readonly T[]) => list[Math.floor(random() * list.length)]!
  const problems: string[] = []
  const open = new Set<string>()
  const listeners = new Set<{ topic: unknown; heard: unknown[]; stop(): void }>()

  function listen(node: rx.ClusterNode, name: string) {
    const [topic, heard] = [pick(TOPICS), [] as unknown[]]
    const ready = () => {
      open.delete(name)
      listeners.add({ topic, heard, stop: () => subscription.unsubscribe() })
    }
    const missed = () => problems.push(`${name} has a gap`)
    open.add(name)
    const subscription = rx
      .listen(node, topic, '>', { ready, missed })
      .subscribe({ next: ({ msg }) => heard.push(msg) })
  }

  function publish(node: rx.ClusterNode, name: string) {
    const topic = pick(TOPICS)
    const owed = [...listeners].filter((one) => one.topic === topic)
    const judge = (isTrue: boolean) => {
      open.delete(name)
      if (!isTrue) problems.push(`${name} is false`)
      if (owed.some((one) => listeners.has(one) && !one.heard.includes(name)))
        problems.push(`${name} is lost`)
    }
    open.add(name)
    rx.publishOne(node, topic, 'a', name)
    if (random() < 0.7) rx.whenPublished(node, topic).subscribe(judge)
    else world.at(world.nowMs + 1_000, () => judge(true))
  }

  function call(node: rx.ClusterNode, name: string) {
    open.add(name)
    rx.request(node, rx.oneOf({ key: name }), Echo, name).subscribe(() => open.delete(name))
  }

  function stop() {
    const listener = pick([...listeners])
    listeners.delete(listener)
    listener?.stop()
  }

  for (const pid of PIDS)
    world.as(pid, (node) => see(rx.handle(node, Echo, ({ msg }) => msg, { offer: true })))
  for (const step of upTo(50)) {
    const action = pick([listen, listen, publish, publish, publish, publish, call, stop])
    world.as(pick(PIDS), (node) => action(node, `${action.name} ${step}`))
    world.run(pick([0, 1, 3, 10, 100, 400, 3_000]))
  }
  world.run(1_500)
  return [...problems, ...[...open].map((name) => `${name} has no end`)]
}

it.each(upTo(SEEDS))('seed %i loses no message, call or confirmation', { tags: 'slow' }, (seed) => {
  withBus({ isOnHosts: true })
  const limits = seed % 2 === 0 ? {} : ({ connect: 'lazy', idleMs: 2_000 } as const)
  const conditions = { delay: { kind: 'uniform', fromMs: 1, toMs: 5 } } as const
  const options = { peers: PIDS, connected: false, seed, limits, conditions }
  cluster((_, world) => expect(problemsOf(world, seed)).toEqual([]), options)
})
