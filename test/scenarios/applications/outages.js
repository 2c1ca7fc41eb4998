/** Counters with one owner per key, which one side writes while a group of nodes is cut off. */
import * as rx from 'rx-cluster'
import { firstValueFrom, of } from 'rxjs'
import { delayLinks } from './late-links.js'
import { PIDS } from './plan.js'

const Counts = rx.defineTopic({ name: 'counts', value: () => true, retain: 1 })
const Add = rx.defineRequest({ name: 'add', request: () => true, reply: Number.isInteger })

export function serveCounters(self) {
  const { node } = self
  const counts = self.rx.retainedMap(node, Counts)
  counts.subscribe()
  function add({ msg: key }) {
    const count = (counts.values.get(key) ?? 0) + 1
    rx.publishOne(node, Counts, key, count)
    return of(count)
  }
  rx.handle(node, Add, add, { offer: true }).subscribe()
}

/** Cuts `group` off. The writer counts from then on, until well after the rejoin. */
export async function causeOutage(history, current, { group, ms, lateLinks }) {
  const { world, troubles } = history
  const others = PIDS.filter((pid) => !group.includes(pid))
  const { node } = current(others[0])
  const [startMs, endMs] = [world.nowMs, world.nowMs + ms]
  async function countUp(key) {
    while (world.nowMs < endMs + 6_000) {
      await Promise.allSettled([firstValueFrom(rx.request(node, rx.oneOf({ key }), Add, key))])
      await new Promise((resolve) => setTimeout(resolve, world.nowMs < endMs ? 500 : 30))
    }
  }
  for (const pid of group) troubles.push({ kind: 'partition', pid, startMs, endMs })
  world.partition(group, others)
  for (const key of 'abcd') world.as(node.pid, () => void countUp(key))
  await world.sleep(ms)
  // A fetch that takes longer than a few calls.
  for (const subject of 'vwxyz')
    world.as(node.pid, () => rx.publishOne(node, Counts, subject, subject.repeat(50_000)))
  world.heal()
  for (const pid of group) world.inject(`bandwidth 1000000 ${node.pid}>${pid}`)
  await Promise.all([world.sleep(7_000), delayLinks(history, lateLinks)])
  world.heal()
}
