/** The commands by which a worker reports its use of the heap and the CPU. */

/** @type {Record<string, () => number>} */
export const GAUGES = {
  heapBytes: () => {
    globalThis.gc()
    return process.memoryUsage().heapUsed
  },
  cpuMs: () => {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1_000
  },
}
