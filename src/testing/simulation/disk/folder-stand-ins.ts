/**
 * Redirects the folder paths of `durableState`, `durableLog` and `fileStorage` to the simulated
 * disk.
 */
import { invalidArgument } from '../../../common/model/check-arguments.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { FolderStandIns } from '../../../common/ports/stand-ins.ts'
import { EXITED } from '../async/process-calls.ts'
import { protocolScheduler } from '../cluster/run-protocol.ts'
import type { SimProcess } from '../cluster/sim-process.ts'
import type { MicrotaskQueue } from '../time/microtask-queue.ts'
import { SimFolders } from './sim-folders.ts'
import { simStorage } from './sim-storage.ts'

/**
 * Returns the simulated folder functions for one run.
 * @param onTimer called when a storage's timer fires
 */
export function folderStandIns(
  microtasks: MicrotaskQueue,
  onTimer: (pid: Pid) => void,
): FolderStandIns {
  const folders = new SimFolders()
  return {
    folderFiles: (folder: string) => folders.of(callerOf(microtasks, 'durableState'), folder),
    fileStorage: (folder: string) => {
      const process = callerOf(microtasks, 'fileStorage')
      const scheduler = protocolScheduler(process, () => onTimer(process.pid))
      return simStorage({ disk: folders.of(process, folder), scheduler, random: process.random })
    },
  }
}

/**
 * Returns the simulated process that is currently running.
 * @throws ClusterError `INVALID_ARGUMENT` if called outside a simulated process
 */
export function callerOf({ process }: MicrotaskQueue, call: string): SimProcess {
  if (process === undefined) {
    const advice = 'call it in the protocol, or within world.as(pid, …)'
    throw invalidArgument(call, [`called outside a simulated process: ${advice}`])
  }
  if (!process.alive) throw EXITED
  return process as SimProcess
}
