/** The simulated disk keeps the contract of all folders. */
import { DiskCalls } from '../../../src/testing/simulation/disk/disk-calls.ts'
import { ProcessFiles } from '../../../src/testing/simulation/disk/process-files.ts'
import { SimDisks } from '../../../src/testing/simulation/disk/sim-disk.ts'
import { VirtualClock, runWork } from '../../../src/testing/simulation/time/virtual-clock.ts'
import { filesContract } from './files-contract.ts'

filesContract('a simulated disk', () => {
  const clock = new VirtualClock()
  const disk = new SimDisks(clock, 1).of(1)
  return {
    openFolder: () => new ProcessFiles(new DiskCalls({ receive: runWork }, clock, disk)),
    settle: () => {
      while (clock.step(Infinity));
    },
  }
})
