/** What is closed leaves nothing behind in a node that lives on. `leftovers.js` has the table. */
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { Program } from '../../tools/harness/program.js'

it('no handle or subscription leaves an object or an entry behind', { timeout: 1_800_000 }, async () => {
  // Counting walks the heap, which in a process of Vitest takes five times as long.
  const program = fileURLToPath(new URL('leftovers.js', import.meta.url))
  const { code, out, err } = await new Program([process.execPath, program]).ended
  expect(code, err).toBe(0)
  const { kinds, planted, leaks } = JSON.parse(out)
  expect(leaks).toEqual([])
  expect(kinds).toBeGreaterThan(60)
  expect(planted, 'a planted leak of one entry per round').toBeGreaterThan(500)
})
