/** Applies a fault to a simulated cluster. */
import type { DiskRange } from '../disk/sim-disk.ts'
import type { EnvelopeFaults } from '../envelopes/envelope-faults.ts'
import type { CallFaults } from './call-faults.ts'
import type { Fault } from './fault.ts'
import type { NodeInstance, SimCluster } from '../cluster/sim-cluster.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { invalidFault } from './check-fault.ts'
import type { SimNetwork } from '../network/sim-network.ts'
import type { NetworkConditions } from '../network/conditions.ts'

/** The parts of the simulation that faults act on. */
export interface FaultTarget {
  readonly conditions: NetworkConditions
  readonly network: SimNetwork
  readonly cluster: SimCluster
  readonly envelopes: EnvelopeFaults
  readonly calls: CallFaults
  /**
   * Returns the disk ranges in which `flip` may corrupt a bit, or undefined for the disk's default.
   */
  flippable(pid: Pid): readonly DiskRange[] | undefined
}

/**
 * Applies a fault now. A fault that is already in effect does nothing, such as crashing a dead
 * process or resuming a running one.
 * @throws ClusterError `FAULT_INVALID` for an impossible fault, such as restarting a running
 *   process or pausing a dead one
 */
export function applyFault(
  target: FaultTarget,
  fault: Exclude<Fault, { readonly type: 'role' }>,
): void {
  const { conditions, network, cluster } = target
  switch (fault.type) {
    case 'envelope':
      return target.envelopes.add(fault)
    case 'call':
      return target.calls.add(fault)
    case 'isolate':
      return target.envelopes.isolate(fault.pids)
    case 'timeout':
      return runningInstance(cluster, fault, fault.pid).process.fireNextTimer()
    case 'partition':
      conditions.partition(fault.groups)
      return network.conditionsChanged()
    case 'heal':
      conditions.heal()
      cluster.disks.heal()
      target.envelopes.heal()
      target.calls.heal()
      return network.conditionsChanged()
    case 'cut':
    case 'restore':
      conditions[fault.type](fault.from, fault.to)
      if (fault.both) conditions[fault.type](fault.to, fault.from)
      return network.conditionsChanged()
    case 'shape':
      return conditions.shape(fault.path, fault.conditions)
    case 'reset':
      return network.reset(fault.from, fault.to)
    case 'resume':
      return cluster.resume(fault.pid, fault.isInboxFirst)
    case 'crash':
      return cluster.crash(fault.pid, fault.losing)
    case 'power-off':
      cluster.crash(fault.pid)
      return cluster.disks.losePower(fault.pid)
    case 'disk':
      return applyDiskFault(target, fault)
    case 'pause':
      runningInstance(cluster, fault, fault.pid)
      return cluster.pause(fault.pid)
    case 'restart':
      if (cluster.restart(fault.pid)) return
      if (fault.isLate)
        throw invalidFault(fault, 'only a plan or the option network can delay a start')
      throw invalidFault(fault, `node ${fault.pid} is running: crash or close it first`)
    case 'skew':
      return runningInstance(cluster, fault, fault.pid).process.skew(fault.rate, fault.offsetMs)
  }
}

function applyDiskFault(
  { cluster, flippable }: FaultTarget,
  fault: Extract<Fault, { readonly type: 'disk' }>,
): void {
  const { pid, action } = fault
  const disk = cluster.disks.of(pid)
  switch (action) {
    case 'slow':
      return disk.slow(fault.delay)
    case 'flip':
      return disk.flip(flippable(pid))
    case 'full':
      disk.isFull = true
      return
    case 'size':
      disk.sizeBytes = fault.bytes
      return
    case 'wipe':
    case 'rewind':
      if (!cluster.instances.has(pid)) return disk[action]()
      throw invalidFault(fault, `node ${pid} is running: crash it first`)
    default:
      return disk[action]()
  }
}

function runningInstance(cluster: SimCluster, fault: Fault, pid: Pid): NodeInstance {
  const instance = cluster.instances.get(pid)
  if (instance !== undefined) return instance
  throw invalidFault(fault, `node ${pid} has crashed: call restart(${pid}) first`)
}
