/** The calls of all nodes by service, and their history. */
import type { NodeStatus } from '../../status/node-status.ts'
import type { Pid } from '../../common/model/pid.ts'
import { isLibraryCall } from '../../services/flow/call-meters.ts'
import { groupBy } from '../../problems/evidence.ts'
import { type NodeCalls, callsOf, keyOf, measuresOf } from '../../problems/recent-calls.ts'
import type { CallPoint, ChosenService, ServiceView } from './view.ts'

/** Aggregates call statistics. Call `tick` once a second. */
export class ServiceWatch {
  /** The recent calls, keyed by service. */
  calls: ReadonlyMap<string, readonly NodeCalls[]> = new Map()
  services: readonly ServiceView[] = []
  /** The chart points, by service key and node. A second without calls has no point. */
  readonly #histories = new Map<string, Map<Pid, CallPoint[]>>()

  /** @param oldestMs chart points before this time are dropped */
  tick(recent: ReadonlyMap<Pid, readonly NodeStatus[]>, atMs: number, oldestMs: number): void {
    const all = [...recent].sort(([a], [b]) => a - b).flatMap(([pid, one]) => callsOf(pid, one))
    this.calls = groupBy(all, keyOf)
    const shown = all.filter(({ name }) => !isLibraryCall(name))
    this.services = [...groupBy(shown, keyOf)].map(([key, calls]) => {
      const { side, kind, name } = calls[0] as NodeCalls
      return { key, side, kind, name, pids: calls.map(({ pid }) => pid), ...measuresOf(calls) }
    })
    for (const calls of all.filter(({ ended }) => ended > 0)) {
      const { perSecond, failedPercent, p50Ms, p99Ms } = measuresOf([calls])
      const nodes = this.#histories.get(keyOf(calls)) ?? new Map<Pid, CallPoint[]>()
      const points = nodes.get(calls.pid) ?? []
      points.push({ atMs, perSecond, failedPercent, p50Ms, p99Ms })
      this.#histories.set(keyOf(calls), nodes.set(calls.pid, points))
    }
    for (const [key, nodes] of this.#histories) {
      for (const [pid, points] of nodes) {
        while ((points[0]?.atMs ?? Infinity) < oldestMs) points.shift()
        if (points.length === 0) nodes.delete(pid)
      }
      if (nodes.size === 0) this.#histories.delete(key)
    }
  }

  /** Returns undefined for a service that no node has reported lately. */
  detailsOf(key: string): ChosenService | undefined {
    const [calls = [], histories] = [this.calls.get(key), this.#histories.get(key)]
    const pids = new Set([...calls.map(({ pid }) => pid), ...(histories?.keys() ?? [])])
    if (pids.size === 0) return undefined
    const nodes = [...pids]
      .sort((a, b) => a - b)
      .map((pid) => {
        const own = calls.filter((one) => one.pid === pid)
        const codes = own.flatMap(({ errors }) => [...errors.keys()])
        return { pid, ...measuresOf(own), codes, history: histories?.get(pid) ?? [] }
      })
    return { key, nodes }
  }
}
