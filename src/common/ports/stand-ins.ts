/** Lets an async simulation stand in for the functions that use the network or the disk. */

/** `folderFiles` opens the folder of a durable state. */
export type StandInName = 'createNode' | 'joinCluster' | 'fileStorage' | 'folderFiles'

/** The callers state their signatures, whose types lie in higher layers. */
export type StandIns = Readonly<Record<StandInName, (...args: never[]) => unknown>>

/** Set while an async simulation runs. */
export const simulation: { standIns: StandIns | undefined } = { standIns: undefined }

/** Returns what replaces a function now; undefined outside an async simulation. */
export function standInFor<Replaced>(name: StandInName): Replaced | undefined {
  return simulation.standIns?.[name] as Replaced | undefined
}
