/** Lets a simulation stand in for the functions that use the network or the disk. */
import type { Files } from './files.ts'

/** The callers state their signatures, whose types lie in higher layers. */
type Functions<Name extends string> = Readonly<Record<Name, (...args: never[]) => unknown>>

/** What only an async simulation replaces. */
export type StandIns = Functions<'createNode' | 'joinCluster'>

/** What every simulation replaces. `folderFiles` opens the folder of a durable state. */
export type FolderStandIns = Functions<'fileStorage' | 'folderFiles'>

/** `folders` is set while any simulation runs, and `standIns` while an async one does. */
export const simulation: {
  standIns: StandIns | undefined
  folders: FolderStandIns | undefined
} = { standIns: undefined, folders: undefined }

/** The `folderFiles` of each node of `testNodes`, by its services. Real nodes may run beside it. */
export const FOLDERS_OF_NODE = new WeakMap<object, (folder: string) => Files>()

/** Returns what replaces a function now, if anything. */
export function standInFor<Replaced>(
  name: keyof (StandIns & FolderStandIns),
): Replaced | undefined {
  return { ...simulation.standIns, ...simulation.folders }[name] as Replaced | undefined
}
