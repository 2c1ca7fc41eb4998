/** Two nodes whose subscribers advance a clock of the test by their work, and not real time. */
import { onTestFinished } from 'vitest'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import type { Bus, BusHandler } from '../../../src/common/ports/bus.ts'
import * as rx from '../../../src/index.ts'
import { VirtualClock } from '../../../src/testing/simulation/time/virtual-clock.ts'
import { VirtualScheduler } from '../../../src/testing/simulation/time/virtual-scheduler.ts'

export function setUp(hasBus = false, limits: Partial<rx.Limits> = {}) {
  const clock = new VirtualClock()
  const microtasks: (() => void)[] = []
  let spentMs = 0
  const microtask = (work: () => void) => void microtasks.push(work)
  const task = (work: () => void) => void clock.at(clock.nowMs, work)
  const environment = {
    scheduler: new VirtualScheduler(clock),
    random: seededRandom(1),
    monotonicMs: () => clock.nowMs + spentMs,
    microtask,
  }
  const readers = new Map<BusHandler, string>()
  const bus = ({ pid }: { pid: number }): Bus => ({
    maxBytes: 2 ** 20,
    publish: (subject, bytes) => {
      const copy = Buffer.from(bytes)
      for (const [reader, one] of readers)
        if (one === subject) task(() => reader.message(pid, copy))
      return undefined
    },
    subscribe: (pattern, reader) => {
      readers.set(reader, pattern)
      task(() => reader.subscribed())
      return () => void readers.delete(reader)
    },
  })
  const transport = Object.assign(rx.memoryTransport({ microtask: task }), hasBus && { bus })
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://${pid}` }))
  const open = (pid: number) =>
    rx.openNode({ cluster: 'c', peers }, pid, { transport, environment, ...limits })
  const [one, two] = [open(1), open(2)]
  /** @returns the longest work between two turns of a task that keeps queueing itself */
  function run(ms = 50, onTurn = () => {}): number {
    let [lastMs, longestMs, isWatching] = [spentMs, 0, false]
    const watch = () => {
      isWatching = spentMs > lastMs
      longestMs = Math.max(longestMs, spentMs - lastMs)
      lastMs = spentMs
      onTurn()
      if (isWatching) task(watch)
    }
    for (const untilMs = clock.nowMs + ms; ;) {
      while (microtasks.length > 0) for (const work of microtasks.splice(0)) work()
      if (!isWatching && spentMs > lastMs) task(watch)
      isWatching ||= spentMs > lastMs
      if (clock.step(untilMs)) continue
      clock.advanceTo(untilMs)
      return longestMs
    }
  }
  run()
  onTestFinished(() => {
    for (const node of [one, two]) void node.close()
    run(10_000)
  })
  return { one, two, run, spend: (ms: number) => void (spentMs += ms), spent: () => spentMs }
}
