/** The folder in memory that other tests use keeps the contract of all folders. */
import { MemoryFolder } from './memory-folder.ts'
import { VirtualTimeScheduler } from 'rxjs'
import { filesContract } from './files-contract.ts'

filesContract('a folder in memory', () => {
  const scheduler = new VirtualTimeScheduler()
  const folder = new MemoryFolder(scheduler)
  return { openFolder: () => folder.open(), settle: () => scheduler.flush() }
})
