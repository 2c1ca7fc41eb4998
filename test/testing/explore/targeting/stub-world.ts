/** As much of a world as targeted fault injection needs, with a time that the test sets. */
import type { SentEvent } from '../../../../src/node/recording/trace-event.ts'
import { TargetedFaults } from '../../../../src/testing/explore/targeting/targeted-faults.ts'
import type { Route } from '../../../../src/testing/simulation/envelopes/envelope-faults.ts'
import { messageName } from '../../../../src/testing/simulation/envelopes/message-name.ts'
import { renderFault } from '../../../../src/testing/simulation/faults/fault-syntax.ts'
import type { Fault, TimedFault } from '../../../../src/testing/simulation/faults/fault.ts'
import type { SimWorld } from '../../../../src/testing/simulation/sim-world.ts'

export const textsOf = (faults: readonly TimedFault[]) => faults.map(({ atMs, fault }) => `${atMs} ${renderFault(fault)}`)
export const routeOf = (event: SentEvent): Route => ({ from: event.pid, to: event.to, name: messageName(event), msgId: event.msgId })

/** Its faults end at 1,000 ms. */
export function stubWorld(peers = 3) {
  const tasks: { readonly atMs: number; readonly run: () => void }[] = []
  const injected: Fault[] = []
  const rescheduledMs: number[] = []
  const isolated: number[] = []
  const stub = {
    nowMs: 0,
    pids: Array.from({ length: peers }, (_, index) => index + 1),
    search: { inject: (fault: Fault) => injected.push(fault) },
    clock: {
      at: (atMs: number, run: () => void) => tasks.push({ atMs, run }),
      hasTaskAt: (atMs: number) => tasks.some((task) => task.atMs === atMs),
    },
    envelopes: {
      isolated,
      separates: ({ from, to }: Route) => isolated.includes(from) !== isolated.includes(to),
      reschedule: (_: Fault, ms: number) => rescheduledMs.push(ms),
    },
  }
  const world = stub as unknown as SimWorld
  const faults: TimedFault[] = []
  return { stub, world, tasks, injected, rescheduledMs, isolated, faults, targeted: new TargetedFaults(world, faults, 1_000) }
}
