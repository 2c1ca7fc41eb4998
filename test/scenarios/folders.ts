/** Moves folders between simulated disks, as an operator does by mistake. */
import { type FolderImage, SimFolder } from '../../src/testing/simulation/disk/sim-folder.ts'
import type { Pid } from '../../src/common/model/pid.ts'
import type { SimWorld } from '../../src/testing/simulation/sim-world.ts'
import type { World } from '../../src/testing.ts'

export type { FolderImage }

const diskOf = (world: World, pid: Pid) => (world as SimWorld).cluster.disks.of(pid)

/** Returns a copy of what is durable in the folder of a process. */
export function copyFolder(world: World, pid: Pid): FolderImage {
  return new Map([...diskOf(world, pid).folder.durable].map(([name, { image }]) => [name, image]))
}

/** Restarts a process on another folder, which may be of another simulation. */
export function restartOn(world: World, pid: Pid, folder: FolderImage = new Map()): void {
  world.inject(`crash ${pid}; disk ${pid} wipe`)
  diskOf(world, pid).folder = new SimFolder(folder)
  world.restart(pid)
}

/** Returns the size of all files of a process. */
export function folderBytes(world: World, pid: Pid): number {
  const { folder } = diskOf(world, pid)
  return folder.names.reduce((sum, name) => sum + (folder.file(name)?.size ?? 0), 0)
}
