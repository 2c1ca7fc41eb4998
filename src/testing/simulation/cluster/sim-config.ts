/** Builds the config of a simulated cluster. */
import type { Config, Member } from '../../../node/config/config.ts'
import { DEFAULT_LIMITS, bufSizeMarkOf } from '../../../common/model/limits.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SimulationOptions } from '../world.ts'
import { defined } from '../../../common/base/defined.ts'

/** The port on which every simulated process listens. */
export const SIM_PORT = 7000

/** Returns the host of a simulated process. */
export function simHost(pid: Pid): string {
  return `node-${pid}`
}

/** Returns a config whose members are `pids`. */
export function simConfig(pids: readonly Pid[], { limits }: SimulationOptions): Config {
  const members = pids.map((pid): [Pid, Member] => {
    const endpoint = `tcp://${simHost(pid)}:${SIM_PORT}`
    return [pid, { pid, endpoint, bind: endpoint }]
  })
  return {
    ...DEFAULT_LIMITS,
    ...defined(limits),
    ...bufSizeMarkOf(limits),
    cluster: 'simulation',
    members: new Map(members),
    insecure: true,
  }
}
