/** Thousands of things go through the faults of `bench -- growth --faults`, on the built package. */
// @module-tag simulation
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

const FINDER = new URL('quadratic-work.js', import.meta.url)

it.each(['maps', 'retained-listeners', 'locked-jobs', 'lock-tries'])(
  'no code runs for each pair of %s in a fault or its recovery',
  async (kind) => {
    const program = `
      import { quadraticWorkOf } from ${JSON.stringify(FINDER)}
      const found = await quadraticWorkOf(${JSON.stringify(kind)})
      process.stdout.write(JSON.stringify(found), () => process.exit())`
    const flags = ['--input-type=module', '--eval', program]
    const { stdout } = await promisify(execFile)(process.execPath, flags)
    expect(JSON.parse(stdout)).toEqual([])
  },
)
