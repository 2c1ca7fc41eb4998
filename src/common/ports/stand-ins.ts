/** Lets a simulation replace the functions that use the network or the disk. */
import type { Files } from './files.ts'

/**
 * Loosely typed functions. Each caller supplies the exact signature, whose types are in higher
 * layers.
 */
type Functions<Name extends string> = Readonly<Record<Name, (...args: never[]) => unknown>>

/** The functions that only an async simulation replaces. */
export type StandIns = Functions<'createNode' | 'joinCluster'>

/**
 * The functions that every simulation replaces. `folderFiles` opens the folder of a durable state.
 */
export type FolderStandIns = Functions<'fileStorage' | 'folderFiles'>

/**
 * The active replacements. `folders` is set while any simulation runs, and `standIns` while an
 * async simulation runs.
 */
export const simulation: {
  standIns: StandIns | undefined
  folders: FolderStandIns | undefined
} = { standIns: undefined, folders: undefined }

/**
 * The simulated `folderFiles` of each node from `testNodes`, keyed by the node's services. It is
 * per node, because real nodes may run in the same process.
 */
export const FOLDERS_OF_NODE = new WeakMap<object, (folder: string) => Files>()

/** Returns the simulation's replacement for a function, or undefined if there is none. */
export function standInFor<Replaced>(
  name: keyof (StandIns & FolderStandIns),
): Replaced | undefined {
  return { ...simulation.standIns, ...simulation.folders }[name] as Replaced | undefined
}
