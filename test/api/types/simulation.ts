/** Type checks of the options of `rx-cluster/testing`: values that may be undefined are accepted. */
import {
  type AsyncProtocol,
  type Delay,
  type Fault,
  type Local,
  type MarbleNotation,
  type MarbleOutputs,
  type Plan,
  type PlanCommand,
  type Protocol,
  type Scenario,
  explore,
  replayRecording,
  simulate,
} from 'rx-cluster/testing'
import { NEVER } from 'rxjs'
import type { Recording } from 'rx-cluster'

declare const seed: number | undefined
declare const drop: number | undefined
declare const bufSize: number | undefined
declare const network: string | undefined
declare const recording: Recording
declare const scenario: Scenario

export const sum: number = simulate(
  { peers: 2, seed, network, conditions: { drop }, limits: { bufSize }, protocol: undefined },
  (world) => world.nowMs,
)
export const exploration = explore({ scenario, seeds: seed, shrink: { runs: seed } })
export const same: boolean = replayRecording(recording, undefined, { seed }).same
export const withOptions: Scenario = { ...scenario, recoveryMs: seed, faults: { everyMs: seed } }

declare const delay: Delay | undefined
declare const pid: number | undefined
declare const lanes: MarbleOutputs['lanes'] | undefined
declare const outputs: MarbleOutputs
declare const plan: Plan
export const slower: Plan = { ...plan, delay, healedMs: seed }
export const loss: Fault = { type: 'shape', path: { from: pid, to: pid }, conditions: { drop } }
export const withLanes: MarbleOutputs = { ...outputs, lanes }
export const envelope: MarbleNotation = { kind: 'outgoing', to: 2, json: '1', ttlMs: seed }

// The protocol of a scenario is read and assigned as either kind.
export const asProtocol: Protocol<PlanCommand> = scenario.protocol
export const asAsync: AsyncProtocol<PlanCommand> = scenario.protocol
simulate({ peers: 3, protocol: (node, local) => scenario.protocol(node, local, NEVER) }, () => {})
declare const parts: Pick<Local, 'pid' | 'restarts' | 'scheduler' | 'random' | 'storage' | 'disk'>
export const byHand: Local = parts
simulate({ peers: 3 }, (world) => scenario.checks?.(world, plan))
export const ofBoth: Scenario[] = [
  { ...scenario, protocol: asProtocol },
  { ...scenario, protocol: asAsync },
  { ...scenario, async: true, protocol: async (_node, { shared }) => shared.forEach((row) => row) },
  { ...scenario, checks: async (world, { untilMs }) => world.sleep(untilMs) },
  // @ts-expect-error the arguments keep their types
  { ...scenario, protocol: (_node, local) => local.sharde },
]

// @ts-expect-error a simulation needs a body
simulate({ peers: 2 })
// @ts-expect-error an unknown option
simulate({ peers: 2, protocl: () => undefined }, () => undefined)
// @ts-expect-error an unknown limit
simulate({ peers: 2, limits: { ttl: 5 } }, () => undefined)
