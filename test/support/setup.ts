/** Runs before each test file. */
import { afterAll, vi } from 'vitest'
import { removeFoldersWhenClosed } from '../../tools/harness/temp-folder.js'
import './cached-stacks.ts'

// Only a file that simulates loads the simulator.
vi.mock('../../src/testing/simulation/sim-world.ts', async (importOriginal) => {
  const original = await importOriginal<typeof import('../../src/testing/simulation/sim-world.ts')>()
  const { checkLeaksOf } = await import('./leaks.ts')
  checkLeaksOf(original.SimWorld)
  return original
})

afterAll(() => removeFoldersWhenClosed())
