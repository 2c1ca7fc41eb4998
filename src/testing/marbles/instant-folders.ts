/** Simulated data folders for the nodes of `testNodes`. */
import type { Random } from '../../common/base/seeded-random.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { Files } from '../../common/ports/files.ts'
import { DiskCalls } from '../simulation/disk/disk-calls.ts'
import { ProcessFiles } from '../simulation/disk/process-files.ts'
import { type DiskClock, SimDisk } from '../simulation/disk/sim-disk.ts'
import { SimFolders } from '../simulation/disk/sim-folders.ts'
import { runWork } from '../simulation/time/virtual-clock.ts'
import type { NodeTime } from './node-time.ts'

/** Returns a function that maps a path to a folder on a simulated disk without latency. */
export function instantFolders(pid: Pid, time: NodeTime, random: Random): (path: string) => Files {
  const clock: DiskClock = { nowMs: 0, at: (_, work) => time.at(time.nowMs, work) }
  const calls = new DiskCalls({ receive: runWork }, clock, new SimDisk(clock, random))
  const user = { pid, disk: new ProcessFiles(calls), microtask: clock.at.bind(clock, 0) }
  const folders = new SimFolders()
  return (path) => folders.of(user, path)
}
